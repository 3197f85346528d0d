package proxy

import (
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"
)

// forward passes the request to a backend, and the response back.
func (x *exchange) forward(r *route, path string) {
	out := &UpstreamRequest{
		Method: x.r.Method, Target: x.withQuery(path), Host: joinHost(x.name, x.port), Header: x.r.Header,
		Length: x.r.ContentLength, Upgrade: upgradeOf(x.r),
	}
	r.speak(out, x.name)
	out.Prefer = r.sticky.wanted(x.r)
	forProxy := x.r.Header["Proxy-Authorization"] // no task gets it, but an authorizer stands in for the proxy
	x.rewriteHeader(r, out.Host)
	if r.AuthHost != "" && !x.authorize(r, out, resolveDots(x.log.Path), forProxy) {
		return
	}
	setRequestHeaders(out.Header, r.RequestHeaders)
	x.tried = true
	var body *upload
	if out.Length != 0 {
		body = x.newUpload(r)
		out.Body = body
	} else if x.r.ProtoAtLeast(1, 1) {
		out.Interim = x.interim
	}
	ctx := x.r.Context()
	r, resp, err := x.sendAcrossGap(ctx, r, out, func(to *route) (*UpstreamResponse, error) { return to.pool.Do(ctx, out) })
	if err != nil {
		x.fail(r, err, body)
		return
	}
	defer resp.Close()
	defer body.stop()
	x.ofTask = true
	x.answered = time.Since(x.began)
	x.log.Backend, x.log.Task = resp.Backend, r.Tasks[resp.Backend.Addr()]
	if r.sticky != nil && resp.Backend != out.Prefer {
		x.stick(r, resp.Backend)
	}
	if resp.StatusCode == http.StatusSwitchingProtocols {
		x.decorate(resp.Header)
		x.tunnel(resp)
	} else if err = x.respond(resp, body); err != nil {
		x.log.Cause = "the response was interrupted: the client disconnected or stalled"
		if !x.unwritten && x.r.Context().Err() == nil {
			x.log.Cause = "the response was interrupted: " + Cause(err)
		}
		panic(http.ErrAbortHandler) // the client must not take a part for the whole
	}
}

// speak sets the protocol of a request for one of the route's hosts.
func (r *route) speak(out *UpstreamRequest, host string) {
	out.H2C = r.H2C
	if r.HTTPS {
		out.ServerName = host
	}
}

func (x *exchange) fail(r *route, err error, body *upload) {
	if attempt, ok := errors.AsType[*AttemptError](err); ok {
		x.log.Backend, x.log.Task = attempt.Backend, r.Tasks[attempt.Backend.Addr()]
	}
	gone, bodyErr := x.r.Context().Err() != nil, body.failure()
	body.stop()
	switch {
	case timedOut(bodyErr):
		x.explain(http.StatusRequestTimeout, "The body of the request has stalled.")
	case gone:
		if body.complete() && time.Since(x.began)-x.held >= hangTime {
			x.log.Cause = CauseHung
		}
		x.log.Status = StatusGone
		panic(http.ErrAbortHandler)
	case bodyErr != nil:
		x.explain(http.StatusBadRequest, "The body of the request is not valid.")
	case x.meetsMaintenance(r): // it has begun while the request was held
		x.tried = false
		x.tellMaintenance(r)
	case errors.Is(err, ErrNoBackend):
		x.log.Cause = Cause(err)
		x.w.Header().Set("Retry-After", "1")
		x.explain(http.StatusServiceUnavailable, "No task of this site is ready.")
	case x.server.stale.explains(err):
		x.server.stale.found.Store(true)
		x.log.Cause = Cause(err)
		x.w.Header().Set("Retry-After", "1")
		x.w.Header().Set("Connection", "close") // the next connection may lead to another node
		x.explain(http.StatusServiceUnavailable, "Skep is stopped on this node, which no longer knows where the site's tasks are.")
	default:
		x.log.Cause = Cause(err)
		x.explain(http.StatusBadGateway, "The site's task did not respond.")
	}
}

// interim passes on a response such as 103 Early Hints.
func (x *exchange) interim(status int, header http.Header) {
	removeHopHeaders(header)
	maps.Copy(x.w.Header(), header)
	x.limitWrite()
	x.w.WriteHeader(status)
	_ = x.control.SetWriteDeadline(time.Time{})
	clear(x.w.Header())
}

func (x *exchange) respond(resp *UpstreamResponse, body *upload) error {
	removeHopHeaders(resp.Header)
	h := x.w.Header()
	h["Content-Type"] = nil // or the server would guess one
	maps.Copy(h, resp.Header)
	if len(resp.Trailer) > 0 {
		h.Set("Trailer", strings.Join(slices.Collect(maps.Keys(resp.Trailer)), ", "))
	}
	if x.r.ProtoMajor == 1 && !body.complete() {
		h.Set("Connection", "close")
	}
	x.decorate(h)
	// With trailers the server must not compute a length, as it does for a body that was never flushed.
	write := func(b []byte, last bool) error { return x.write(b, !last || len(resp.Trailer) > 0) }
	if x.compresses(resp, h) {
		write = gzipped(write)
	}
	x.writeHeader(resp.StatusCode)
	if resp.Streams() {
		if err := x.write(nil, true); err != nil {
			return err
		}
	}
	err := Pump(resp.Body, write)
	for name, values := range resp.Trailer {
		delete(h, name)
		h[http.TrailerPrefix+name] = values
	}
	if len(resp.Trailer) > 0 {
		x.limitWrite()
	}
	return err
}

// write sends a piece of the body. Without flush, the limit also holds for what the server sends when
// the handler has returned.
func (x *exchange) write(b []byte, flush bool) error {
	x.limitWrite()
	n, err := x.w.Write(b)
	x.log.Bytes += int64(n)
	if len(b) == 0 || errors.Is(err, http.ErrBodyNotAllowed) {
		err = nil
	}
	if err == nil && flush {
		err = x.control.Flush()
		_ = x.control.SetWriteDeadline(time.Time{}) // a stream may pause for any time
	}
	x.unwritten = err != nil
	return err
}
