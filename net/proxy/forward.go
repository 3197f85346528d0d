package proxy

import (
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"skep/net/proxy/upstream"
)

// forward passes the request to a backend, and the response back.
func (x *exchange) forward(r *route, path string) {
	out := &upstream.Request{
		Method: x.r.Method, Target: x.withQuery(path), Host: joinHost(x.name, x.port), Header: x.r.Header,
		Length: x.r.ContentLength, Upgrade: upgradeOf(x.r), H2C: r.H2C,
	}
	x.rewriteHeader(r, out.Host)
	var body *upload
	if out.Length != 0 {
		body = x.newUpload(r)
		out.Body = body
	} else if x.r.ProtoAtLeast(1, 1) {
		out.Interim = x.interim
	}
	resp, err := r.pool.Do(x.r.Context(), out)
	if err != nil {
		x.fail(err, body)
		return
	}
	defer resp.Close()
	defer body.stop()
	x.log.Backend = resp.Backend
	if resp.StatusCode == http.StatusSwitchingProtocols {
		x.tunnel(resp)
	} else if x.respond(resp, body) != nil {
		panic(http.ErrAbortHandler) // the client must not take a part for the whole
	}
}

func (x *exchange) fail(err error, body *upload) {
	gone, bodyErr := x.r.Context().Err() != nil, body.failure()
	body.stop()
	switch {
	case timedOut(bodyErr):
		x.explain(http.StatusRequestTimeout, "The body of the request has stalled.")
	case gone:
		x.log.Status = StatusGone
		panic(http.ErrAbortHandler)
	case bodyErr != nil:
		x.explain(http.StatusBadRequest, "The body of the request is not valid.")
	case errors.Is(err, upstream.ErrNoBackend):
		x.w.Header().Set("Retry-After", "1")
		x.explain(http.StatusServiceUnavailable, "No task of this site is ready.")
	default:
		x.explain(http.StatusBadGateway, "The site's task did not answer.")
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

func (x *exchange) respond(resp *upstream.Response, body *upload) error {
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
	x.writeHeader(resp.StatusCode)
	if resp.Streams() {
		if err := x.write(nil, true); err != nil {
			return err
		}
	}
	// With trailers the server must not compute a length, as it does for a body that was never flushed.
	err := upstream.Pump(resp.Body, func(b []byte, last bool) error { return x.write(b, !last || len(resp.Trailer) > 0) })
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
	return err
}

// tunnel joins the client and the backend after they have switched protocols.
func (x *exchange) tunnel(resp *upstream.Response) {
	x.log.Status = resp.StatusCode
	client, buffered, err := x.control.Hijack()
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer client.Close()
	_ = client.SetWriteDeadline(time.Now().Add(x.server.limits.Stall))
	_, _ = buffered.WriteString("HTTP/1.1 101 Switching Protocols\r\n") // Flush reports errors
	_ = resp.Header.Write(buffered)
	_, _ = buffered.WriteString("\r\n")
	if buffered.Flush() != nil {
		return
	}
	// The request's context also ends when the client half-closes.
	serverContext := x.server.web.BaseContext(nil)
	defer context.AfterFunc(serverContext, func() { _ = x.conn.Close() })()
	early := io.LimitReader(buffered, int64(buffered.Reader.Buffered()))
	backend, fromBackend := resp.Hijack()
	x.log.Bytes = join(
		side{reader: io.MultiReader(early, client), conn: client.(halfCloser), tcp: x.conn.TCPConn, stall: x.server.limits.Stall},
		side{reader: fromBackend, conn: backend, tcp: backend},
	)
}
