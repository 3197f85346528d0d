package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"skep/admin/redact"
)

// MaxBody limits a request's body in bytes, unless its route streams. The largest
// that clients send is a config of 1000 KiB in base64.
const MaxBody = 4 << 20

// MuxConfig holds what a Mux consists of.
type MuxConfig struct {
	Routes []Route
	// Audit records the requests of routes that mutate. Required.
	Audit *Audit
	// Other handles requests that match no route; nil means 404.
	Other http.HandlerFunc
	// Hosts are the names by which tcp clients may address the node, besides its
	// IP addresses.
	Hosts  []string
	Logger *slog.Logger
}

// Mux sends requests to their routes, if the caller's role allows it.
type Mux struct {
	mux    *http.ServeMux
	routes []Route
	other  http.HandlerFunc
	audit  *Audit
	hosts  []string
	logger *slog.Logger
}

// NewMux checks every route and adds it. A route without a role and a duplicate
// route are errors.
func NewMux(c MuxConfig) (*Mux, error) {
	if c.Audit == nil || c.Logger == nil {
		return nil, errors.New("admin mux: audit and logger are required")
	}
	m := &Mux{
		mux:    http.NewServeMux(),
		other:  c.Other,
		audit:  c.Audit,
		hosts:  append([]string{"localhost"}, c.Hosts...),
		logger: c.Logger,
	}
	if m.other == nil {
		// Docker's clients also expect 404 where the standard mux would reply 405.
		m.other = func(w http.ResponseWriter, _ *http.Request) { refuse(w, http.StatusNotFound, "page not found") }
	}
	for _, r := range c.Routes {
		if err := m.add(r); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// add turns the standard mux's panics about patterns into errors.
func (m *Mux) add(r Route) (err error) {
	if err = r.check(); err != nil {
		return err
	}
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("route %q: %v", r.Pattern, p)
		}
	}()
	m.mux.Handle(r.Pattern, m.guard(r))
	m.routes = append(m.routes, r)
	return nil
}

// wildcards returns the names of a pattern's wildcards, in order.
func wildcards(pattern string) (names []string) {
	for {
		_, rest, ok := strings.Cut(pattern, "{")
		if !ok {
			return names
		}
		name, after, _ := strings.Cut(rest, "}")
		if name = strings.TrimSuffix(name, "..."); name != "$" {
			names = append(names, name)
		}
		pattern = after
	}
}

// Routes returns all routes.
func (m *Mux) Routes() []Route { return slices.Clone(m.routes) }

func (m *Mux) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	caller := Caller(r.Context())
	MarkAsData(w.Header())
	if why := m.crossSite(r, caller); why != "" {
		m.logger.WarnContext(r.Context(), "refused request", "principal", caller, "reason", why)
		refuse(w, http.StatusForbidden, why)
		return
	}
	if _, pattern := m.mux.Handler(r); pattern == "" {
		m.other(w, r)
		return
	}
	m.mux.ServeHTTP(w, r)
}

// guard returns the route's handler behind the audit log, the check of the role
// and the limit of the body. A viewer gets its reply without the values of variables.
func (m *Mux) guard(route Route) http.Handler {
	params := wildcards(route.Pattern)
	forViewers := redact.Handler(route.Handler)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller := Caller(r.Context())
		if route.Mutates {
			rec := m.record(w, r, caller, params)
			defer rec.end()
			w, r = rec, r.WithContext(context.WithValue(r.Context(), recorderKey{}, rec))
		}
		if !route.allows(caller.Role, r) {
			if rec, ok := w.(*recorder); ok {
				rec.line.Decision = "deny"
			}
			refuse(w, http.StatusForbidden, route.refusal(caller))
			return
		}
		if !route.Stream && r.Body != nil {
			r.Body = http.MaxBytesReader(w, r.Body, MaxBody)
			if rec, ok := w.(*recorder); ok {
				r.Body = tee{r.Body, rec}
			}
		}
		if err := route.checkDryRun(r); err != nil {
			refuse(w, http.StatusBadRequest, err.Error())
			return
		}
		if caller.Role == Viewer {
			forViewers.ServeHTTP(w, r)
			return
		}
		route.Handler.ServeHTTP(w, r)
	})
}

// crossSite returns why a request may come from a web page in the caller's
// browser, which holds the caller's certificate. It is empty if it does not. Web
// pages cannot reach unix sockets and vsock.
func (m *Mux) crossSite(r *http.Request, caller Principal) string {
	if caller.Transport != "tcp" {
		return ""
	}
	further, _ := r.Context().Value(hostsKey{}).([]string)
	// Docker's client names no host for the connections of buildx. No browser can send such a request.
	isBuildx := r.Host == "" && r.Header.Get("Upgrade") == "h2c"
	if !isBuildx && !isOwnName(r.Host, slices.Concat(m.hosts, further)) {
		return fmt.Sprintf("host %q is not a name or address of this node", r.Host)
	}
	return ForeignPage(r, "https")
}

// isOwnName reports whether host is an IP address or one of the node's names. It
// refuses other DNS names that point to the node, as in DNS rebinding.
func isOwnName(host string, names []string) bool {
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	if _, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
		return true
	}
	return slices.ContainsFunc(names, func(h string) bool { return strings.EqualFold(h, host) })
}

// refuse replies with an error in Docker's form.
func refuse(w http.ResponseWriter, status int, message string) {
	body, _ := json.Marshal(map[string]string{"message": message}) // cannot fail
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(len(body)+1))
	w.WriteHeader(status)
	_, _ = w.Write(append(body, '\n'))
}
