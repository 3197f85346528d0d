package proxy

import (
	"context"
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"skep/store/pace"
)

// Server serves a [Config]. It may be used by several goroutines.
type Server struct {
	limits    Limits
	state     atomic.Pointer[state]
	retiring  atomic.Bool
	stale     staleness
	requests  atomic.Int64
	conns     *gate
	sessions  *gate
	memory    gauge
	journal   journal
	passwords *passwords
	backends  BackendSet
	web       *http.Server
	tls       *tls.Config
	accepted  *queue

	mu      sync.Mutex
	sockets map[Port]socket // guarded by mu
}

// state is a Config in the form in which it is served. It is replaced, not changed.
type state struct {
	http         bool
	trusted      []netip.Prefix
	balancers    []netip.Prefix
	healthPath   string
	routes       []route
	shared       bool // by several services
	challenges   map[string]string
	table        *table
	certificates map[string]*certificate
	relays       map[Port]*relay
	unrouted     *counter
	replaced     chan struct{} // closed when there is a newer state
}

// NewServer returns a Server without routes and sockets.
func NewServer(limits Limits) *Server {
	now := time.Now()
	s := &Server{
		limits: limits, passwords: newPasswords(limits.Login), accepted: newQueue(), sockets: map[Port]socket{},
		conns:    newGate(limits.Connections, limits.ClientConnections),
		sessions: newGate(limits.Sessions, limits.ClientSessions),
		memory:   gauge{limit: limits.Memory, started: now},
		journal:  journal{started: now, refused: map[string]uint64{}, refusals: map[string]Refusal{}},
	}
	s.tls, s.web = s.tlsConfig(), s.httpServer()
	s.state.Store(&state{replaced: make(chan struct{})})
	s.Set(Config{})
	return s
}

func (s *Server) httpServer() *http.Server {
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true)
	return &http.Server{
		Handler: http.HandlerFunc(s.serveHTTP), Protocols: &protocols, DisableGeneralOptionsHandler: true,
		MaxHeaderBytes: maxHeader, ReadHeaderTimeout: s.limits.Header, IdleTimeout: s.limits.Idle,
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: maxStreams, MaxReadFrameSize: 16 << 10, WriteByteTimeout: maxStalls * s.limits.Stall,
			MaxReceiveBufferPerConnection: connectionWindow, MaxReceiveBufferPerStream: streamWindow,
		},
		ConnContext: withConn,
		ErrorLog:    log.New(io.Discard, "", 0), // anybody could fill a log
	}
}

// Set makes the server follow c. When it returns, the sockets that c does not need are closed, and a
// backend that has left gets no new request and has no idle connection. It returns what is wrong with
// certificates, by name.
func (s *Server) Set(c Config) (broken map[string]string) {
	s.stale.reset()
	s.mu.Lock()
	defer s.mu.Unlock()
	old, counters := s.state.Load(), s.journal.follow(c.Routes)
	st := &state{
		http: c.HTTP, trusted: c.Trusted, challenges: c.Challenges, unrouted: counters[""],
		balancers: c.Balancers, healthPath: c.HealthPath, shared: isShared(&c),
		certificates: followCertificates(old.certificates, c.Certificates), replaced: make(chan struct{}),
	}
	st.table, st.routes = newTable(c.Routes)
	followLimiters(old.routes, st.routes)
	followGaps(old.routes, st.routes, time.Now().Add(s.limits.Hold))
	s.journal.followRoutes(st.routes)
	s.journal.setSpool(c.LogSize > 0)
	change := s.backends.Change()
	for i := range st.routes {
		r := &st.routes[i]
		r.pool, r.counter = change.Pool(r.Service+"/"+r.Name, r.Backends), counters[r.Service]
		if r.Sticky != "" {
			r.sticky = newSticky(r.Route)
		}
		if r.Auth != "" {
			r.login = make(chan struct{}, 1)
		}
	}
	st.relays = followRelays(old.relays, &c, change)
	s.state.Store(st)
	change.Finish()
	close(old.replaced)
	s.closeSockets(c.Ports())
	broken = map[string]string{}
	for name, cert := range st.certificates {
		if cert.err != nil {
			broken[name] = cert.err.Error()
		}
	}
	return broken
}

// Run serves HTTP until ctx ends, and then closes all sockets and connections.
func (s *Server) Run(ctx context.Context) error {
	s.web.BaseContext = func(net.Listener) context.Context { return ctx }
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.web.Serve(s.accepted) }) // it ends when the queue is closed
	<-ctx.Done()
	_ = s.web.Close()
	serving.Wait()
	s.Set(Config{})
	return ctx.Err()
}

// Retire leaves new connections to another server that has the same sockets. Each connection is told to
// close with its next response.
func (s *Server) Retire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.retiring.Store(true)
	for _, socket := range s.sockets {
		socket.retire()
	}
}

// Drain returns when a retired server has no connections, or ctx ends. It closes those without a request
// only after linger, because a client may be sending one just then.
func (s *Server) Drain(ctx context.Context, linger time.Duration) error {
	closing := time.AfterFunc(linger, func() { _ = s.web.Shutdown(ctx) })
	defer closing.Stop()
	for {
		if err := pace.Pause(ctx, 100*time.Millisecond); err != nil || s.conns.count()+s.sessions.count() == 0 {
			return err
		}
	}
}

// Stats returns the counters.
func (s *Server) Stats() Stats {
	stats := s.journal.stats(time.Now())
	stats.addSilent(s.state.Load().routes)
	stats.Connections, stats.Sessions, stats.OpenRequests = s.conns.count(), s.sessions.count(), int(s.requests.Load())
	return stats
}

// Requests returns the remembered requests that follow a sequence number, the oldest first.
func (s *Server) Requests(after uint64) []Request { return s.journal.requests(after) }
