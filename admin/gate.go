package admin

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"skep/pki"
)

// Gate decides who gets in on tcp. Its certificates and its revocations can change while the
// server runs; running requests of clients that it no longer admits are then cut off. The zero
// Gate admits nobody.
type Gate struct {
	mu      sync.Mutex
	tls     *tls.Config
	revoked map[string]time.Time
	running map[*http.Request]net.Conn
	used    atomic.Pointer[func(*x509.Certificate)]
	before  atomic.Pointer[func(*http.Request, Principal) error]
	hosts   atomic.Pointer[[]string]
}

// TLS returns a configuration for listeners that follows [Gate.SetTLS].
func (g *Gate) TLS() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.tls == nil {
			return nil, errors.New("the node has no certificates")
		}
		return g.tls, nil
	}}
}

// SetTLS sets the configuration of new connections; see [ServerTLS].
func (g *Gate) SetTLS(c *tls.Config) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.tls = c
	g.evict()
}

// SetRevoked refuses the certificates of each user that were issued up to the user's time.
func (g *Gate) SetRevoked(users map[string]time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.revoked = maps.Clone(users)
	g.evict()
}

// OnUse has f called with the certificate of each request that is admitted.
func (g *Gate) OnUse(f func(*x509.Certificate)) { g.used.Store(&f) }

// Before has f called before each request is checked, so that it can bring the gate up to date. If
// it returns an error, a request that the gate would admit is refused with status 503.
func (g *Gate) Before(f func(*http.Request, Principal) error) { g.before.Store(&f) }

// SetHosts sets names by which clients may address the node, besides those of [MuxConfig].
func (g *Gate) SetHosts(names []string) { g.hosts.Store(&names) }

type hostsKey struct{}

// withHosts passes the names of [Gate.SetHosts] to the mux.
func (g *Gate) withHosts(ctx context.Context) context.Context {
	if names := g.hosts.Load(); names != nil {
		return context.WithValue(ctx, hostsKey{}, *names)
	}
	return ctx
}

// evict closes the connections of refused clients. The request that caused it gets its reply.
func (g *Gate) evict() {
	for r, conn := range g.running {
		if !changesGate(r) && g.refusal(r.TLS.VerifiedChains) != nil {
			_ = conn.Close()
		}
	}
}

// changesGate reports whether a request may end its own sender's access. The whole path counts: a
// container's stream must not be spared for the sake of its name.
func changesGate(r *http.Request) bool {
	return r.Method == http.MethodPost && gatePaths.MatchString(r.URL.Path)
}

var gatePaths = regexp.MustCompile(`^(/pool)?(/v[0-9.]+)?/(skep/revocations|skep/node-file|swarm/leave)$`)

// gatedBody is the body of a request that [Gate.evict] spares. It fails once the client is refused:
// otherwise the client could hold the body back, and send it after its revocation.
type gatedBody struct {
	io.ReadCloser
	gate   *Gate
	chains [][]*x509.Certificate
}

func (b gatedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.gate.mu.Lock()
	defer b.gate.mu.Unlock()
	if err := b.gate.refusal(b.chains); n > 0 && err != nil {
		return 0, err
	}
	return n, err
}

func (g *Gate) refusal(chains [][]*x509.Certificate) error {
	if g.tls == nil || len(chains) == 0 {
		return errors.New("access denied: no certificate")
	}
	leaf := chains[0][0]
	if until, ok := g.revoked[leaf.Subject.CommonName]; ok && !pki.Issued(leaf).After(until) {
		return fmt.Errorf("access denied: the certificates of %s were revoked at %s; an admin can issue a new one with 'skep credentials add'",
			leaf.Subject.CommonName, until.UTC().Format(time.RFC3339))
	}
	for _, chain := range chains {
		if g.trusts(chain[len(chain)-1]) {
			return nil
		}
	}
	return errors.New("access denied: this node no longer trusts the CA that signed your certificate")
}

// Trusts reports whether clients with a certificate of an authority get in.
func (g *Gate) Trusts(authority *x509.Certificate) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.tls != nil && g.trusts(authority)
}

func (g *Gate) trusts(authority *x509.Certificate) bool {
	// A root is found in the pool without a signature being checked.
	_, err := authority.Verify(x509.VerifyOptions{Roots: g.tls.ClientCAs, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	return err == nil
}

type connKey struct{}

func withConn(ctx context.Context, c *tls.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c.NetConn())
}

// enter admits a request on a TLS connection, until leave is called.
func (g *Gate) enter(r *http.Request) (leave func(), err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if err := g.refusal(r.TLS.VerifiedChains); err != nil {
		return nil, err
	}
	if g.running == nil {
		g.running = map[*http.Request]net.Conn{}
	}
	if changesGate(r) {
		r.Body = gatedBody{r.Body, g, r.TLS.VerifiedChains}
	}
	// Handlers may change their request.
	entry := &http.Request{Method: r.Method, URL: new(*r.URL), TLS: r.TLS}
	g.running[entry] = r.Context().Value(connKey{}).(net.Conn)
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.running, entry)
	}, nil
}
