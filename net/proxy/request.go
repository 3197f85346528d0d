package proxy

import (
	"cmp"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"skep/store/httpspec"
)

// entry is what the counters and the log need of a running request.
type entry struct {
	server  *Server
	conn    *conn
	began   time.Time
	counter *counter
	own     *routeCounter // nil without a route
	log     Request
	// tried is set if the status says whether the route works, unlike that of a redirect or a refusal.
	tried bool
	// answered is the time until a task's response began; 0 without one.
	answered time.Duration
	unlogged bool
}

// exchange is one request with its response.
type exchange struct {
	*entry
	state   *state
	w       http.ResponseWriter
	control http.ResponseController
	r       *http.Request

	trusted    bool   // the peer is a trusted proxy
	name, port string // of the Host header
	route      *route // nil until it is found
	cookies    []string
	held       time.Duration // how long it has waited in gaps
	ofTask     bool          // the response is that of one of the route's tasks
	unwritten  bool          // a write to the client has failed
	detached   bool          // a tunnel ends the entry
}

func (s *Server) serveHTTP(w http.ResponseWriter, r *http.Request) {
	st, c := s.state.Load(), r.Context().Value(connKey{}).(*conn)
	x := &exchange{
		entry: &entry{
			server: s, conn: c, began: time.Now(), counter: st.unrouted,
			log: Request{Client: c.peer, Method: r.Method, Host: r.Host, Path: rawPath(r)},
		},
		state: st, w: w, control: *http.NewResponseController(w), r: r, trusted: contains(st.trusted, c.peer) && !c.ofBalancer,
	}
	if x.trusted {
		x.log.Client = forwardedFor(r.Header, c.peer, st.trusted)
	}
	all, ofClient := x.count(1)
	defer func() {
		if !x.detached {
			x.end()
		}
	}()
	switch {
	case all > int64(s.limits.Requests):
		x.overloaded(RefusedFull, "", http.StatusServiceUnavailable)
	case ofClient > int64(s.limits.ClientRequests) && !x.trusted:
		x.overloaded(RefusedClient, c.peer.String(), http.StatusTooManyRequests)
	case s.memory.tight():
		x.overloaded(RefusedMemory, "", http.StatusServiceUnavailable)
	case x.checksHealth():
		x.tellHealth()
	default:
		x.serve()
	}
}

// count changes the numbers of running requests.
func (e *entry) count(n int64) (all, ofClient int64) {
	e.conn.requests.Add(n)
	e.counter.running.Add(n)
	return e.server.requests.Add(n), e.conn.client.requests.Add(n)
}

func (e *entry) end() {
	e.log.Time = time.Now()
	e.log.Duration = e.log.Time.Sub(e.began)
	if !e.unlogged {
		e.server.journal.record(e)
	}
	e.count(-1)
}

// rawPath returns the path as the client has spelt it. EscapedPath alone would turn %2F into a slash if
// the path also has a character that should have been escaped.
func rawPath(r *http.Request) string {
	if r.URL.RawPath != "" {
		return r.URL.RawPath
	}
	return cmp.Or(r.URL.EscapedPath(), "/")
}

// wellFormed reports whether a request can be written as a line of HTTP/1.1. HTTP/2 lets more through.
func wellFormed(r *http.Request, path string) bool {
	blank := func(c rune) bool { return c <= ' ' }
	return r.Method != http.MethodConnect && httpguts.ValidHeaderFieldName(r.Method) && r.URL.Opaque == "" &&
		path[0] == '/' && !strings.ContainsFunc(path, blank) && !strings.ContainsFunc(r.URL.RawQuery, blank)
}

func (x *exchange) serve() {
	if token, ok := strings.CutPrefix(x.log.Path, httpspec.ChallengePath); ok && x.state.challenges[token] != "" {
		x.reply(http.StatusOK, x.state.challenges[token])
		return
	}
	if x.conn.headless { // all of the balancer's clients would have its address
		x.server.journal.turnAway(RefusedBalancer, x.conn.peer.String())
		x.explain(http.StatusBadRequest, "Connections from this address have to use the PROXY protocol.")
		return
	}
	var ok bool
	if x.name, x.port, ok = splitHost(x.r.Host); !ok || !wellFormed(x.r, x.log.Path) {
		x.refuse(RefusedMalformed, http.StatusBadRequest, "The method, the host or the path is not valid.")
		return
	}
	switch s := x.state.table.site(x.name); {
	case s == nil:
		x.explain(http.StatusNotFound, "No site is configured for this host name.")
	case x.conn.secure && !x.state.covers(x.conn.serverName, x.name):
		x.explain(http.StatusMisdirectedRequest, "This connection was made for a different host name.")
	case s.redirect != nil:
		x.belongsTo(s.redirect)
		x.redirect(s.redirect.Hosts[0])
	default:
		x.serveSite(s)
	}
}

func (x *exchange) serveSite(s *site) {
	r, path, ambiguous := s.match(x.log.Path)
	if r != nil {
		x.belongsTo(r)
	}
	switch {
	case s.certificate != "" && !x.secure():
		x.noteLoop()
		x.redirect(x.name)
	case ambiguous:
		x.refuse(RefusedMalformed, http.StatusBadRequest, "The path is ambiguous.")
	case r == nil:
		x.explain(http.StatusNotFound, "This site has no such path.")
	case len(r.Allow) > 0 && !contains(r.Allow, x.log.Client):
		x.refuse(RefusedAddress, http.StatusForbidden, "Your IP address is not allowed to use this site.")
	case x.meetsMaintenance(r):
		x.tellMaintenance(r)
	case !x.withinRate(r): // before the password, whose guessing it is to slow down
	case x.state.shared && x.server.exceedsShare(x.counter.running.Load()):
		x.w.Header().Set("Connection", "close")
		x.overloaded(RefusedShare, r.Service, http.StatusServiceUnavailable)
	case r.Auth == "" || x.authenticate(r):
		x.forward(r, path)
	}
}

func (x *exchange) belongsTo(r *route) {
	x.counter.running.Add(-1)
	r.counter.running.Add(1)
	x.route, x.counter, x.own = r, r.counter, r.own
	x.log.Service = r.Service
}

// secure reports whether the client uses TLS, to this proxy or to a trusted one.
func (x *exchange) secure() bool {
	return x.conn.secure || x.trusted && strings.EqualFold(x.r.Header.Get("X-Forwarded-Proto"), "https")
}

// redirect sends the client to the same path of a host of the table.
func (x *exchange) redirect(name string) {
	scheme := "http://"
	if s := x.state.table.site(name); x.secure() || s != nil && s.certificate != "" {
		scheme = "https://"
	}
	if scheme == "https://" && !x.secure() && !x.state.certificateOf(name).usable() {
		x.w.Header().Set("Retry-After", "10")
		x.explain(http.StatusServiceUnavailable, "This site has no certificate yet. Its administrator can find the reason with: skep status")
		return
	}
	status := http.StatusPermanentRedirect
	if x.r.Method == http.MethodGet || x.r.Method == http.MethodHead {
		status = http.StatusMovedPermanently
	}
	x.w.Header().Set("Location", scheme+joinHost(name, "")+x.withQuery(x.log.Path))
	x.reply(status, "")
}

func (x *exchange) withQuery(path string) string {
	if u := x.r.URL; u.RawQuery != "" || u.ForceQuery {
		return path + "?" + u.RawQuery
	}
	return path
}

// authenticate answers the request unless it has the password of one of the route's users.
func (x *exchange) authenticate(r *route) bool {
	if user, password, ok := x.r.BasicAuth(); ok {
		right, err := x.server.passwords.check(x.r.Context(), x.conn.client, r, user, password)
		if err != nil {
			x.overloaded(RefusedLogins, r.Service, http.StatusTooManyRequests)
			return false
		}
		if right {
			return true
		}
		x.server.journal.refuse(RefusedPassword)
	}
	x.w.Header().Set("WWW-Authenticate", `Basic realm="`+x.name+r.Path+`", charset="UTF-8"`)
	x.explain(http.StatusUnauthorized, "This site requires a user name and a password.")
	return false
}

func (x *exchange) overloaded(reason, who string, status int) {
	x.w.Header().Set("Retry-After", "1")
	x.server.journal.turnAway(reason, who)
	x.log.Cause = "a limit of the proxy is reached: " + reason
	x.explain(status, "There are too many requests. Try again in a moment.")
}

func (x *exchange) refuse(reason string, status int, text string) {
	x.server.journal.refuse(reason)
	x.explain(status, text)
}

func (x *exchange) explain(status int, text string) {
	x.log.Cause = cmp.Or(x.log.Cause, text)
	x.w.Header().Set("Cache-Control", "no-store")
	x.reply(status, strconv.Itoa(status)+" "+http.StatusText(status)+"\n"+text+"\n")
}

// reply answers in place of a backend.
func (x *exchange) reply(status int, body string) { x.replyAs("text/plain", status, body) }

func (x *exchange) replyAs(mediaType string, status int, body string) {
	h := x.w.Header()
	h.Set("Content-Type", mediaType+"; charset=utf-8")
	h.Set("X-Content-Type-Options", "nosniff")
	x.discardBody()
	x.limitWrite()
	x.decorate(h)
	x.writeHeader(status)
	n, _ := io.WriteString(x.w, body)
	x.log.Bytes = int64(n)
}

// discardBody precedes a response that leaves the request's body unread. The server would wait for that
// without a limit.
func (x *exchange) discardBody() {
	if x.r.ContentLength != 0 && x.r.ProtoMajor == 1 {
		x.w.Header().Set("Connection", "close")
		_ = x.control.SetReadDeadline(time.Now().Add(discardTime))
	}
}

func (x *exchange) writeHeader(status int) {
	// In a crowded proxy, the idle connections of one site would take the room of the others.
	if x.server.retiring.Load() || !x.state.http || x.state.shared && x.server.crowded() {
		x.w.Header().Set("Connection", "close") // for HTTP/2, the server sends GOAWAY
	}
	x.log.Status = status
	x.w.WriteHeader(status)
}

// limitWrite bounds the time that the client has to take what is written next. The client's kernel asks for more
// only when a good part of its buffer is free, so a slow reader is silent for longer the more it has been sent.
func (x *exchange) limitWrite() {
	stalls := min(1+x.log.Bytes/bytesPerStall, maxStalls)
	_ = x.control.SetWriteDeadline(time.Now().Add(time.Duration(stalls) * x.server.limits.Stall))
}
