package proxy

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/netip"
	"time"
)

// This file is the interface of the proxy's own HTTP client, which it uses in place of http.Transport (see the package
// comment). A backend is one port of a task, and a [ConnPool] has the backends of one route.

// UpstreamRequest is a request for a backend. The caller has checked that its texts are valid in HTTP.
type UpstreamRequest struct {
	Method, Host string
	// Target is the path and the query. It begins with exactly one slash.
	Target string
	// Header has nothing about the connection or the length.
	Header http.Header
	// Length is that of Body, or -1 if it is unknown. Body is nil if it is 0. Another goroutine may still
	// be reading Body when the response is closed.
	Length int64
	Body   io.ReadCloser
	// Upgrade is a protocol to switch to, or "".
	Upgrade string
	// H2C is set if the backend speaks HTTP/2 without TLS.
	H2C bool
	// ServerName is set if the backend speaks TLS.
	ServerName string
	// Prefer is the backend of a sticky session. It is used as long as it can be reached.
	Prefer netip.AddrPort
	// Interim, if it is set, gets the responses of HTTP/1.1 that come before the final one.
	Interim func(status int, header http.Header)

	// written is set once the request has been written to a connection of HTTP/1.1, whatever became of it.
	written bool
}

// repeatable reports whether the request may be sent again although the backend may have got it. The rule is that of
// [http.Transport].
func (r *UpstreamRequest) repeatable() bool {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return r.Body == nil
	}
	return r.Body == nil && (r.Header["Idempotency-Key"] != nil || r.Header["X-Idempotency-Key"] != nil)
}

// UpstreamResponse is a backend's response. The caller closes it, and not its body.
type UpstreamResponse struct {
	*http.Response
	Backend netip.AddrPort

	backend *Backend
	// The rest is for HTTP/1.1.
	conn *upstreamConn
	body tracked
	// detach keeps the end of the request's context from closing conn. It returns false if that has happened.
	detach func() bool
	// sent gets the result of sending the request's body. It is nil without a body.
	sent chan error
	// repeated is set once the request has been sent again, and hijacked once a [Tunnel] owns conn.
	repeated, hijacked bool
}

// Do sends a request to one of the pool's backends. Its error is [ErrNoBackend] or an [AttemptError].
func (p *ConnPool) Do(ctx context.Context, r *UpstreamRequest) (*UpstreamResponse, error) {
	resp := &UpstreamResponse{}
	b, err := p.try(ctx, r.Prefer, func(to *Backend, patience time.Duration) error {
		// Count the requests to a backend that has never answered, for [ConnPool.Silent].
		if !to.answered.Load() {
			to.unanswered.Add(1)
			to.waiting.Add(1)
			defer to.waiting.Add(-1)
		}
		if r.H2C && r.Upgrade == "" {
			return resp.overH2C(ctx, to, patience, r)
		}
		return resp.overHTTP1(ctx, to, patience, r)
	})
	if err != nil {
		return nil, err
	}
	if !b.answered.Load() { // a store on every request would make the processors contend for the cache line
		b.answered.Store(true)
	}
	resp.backend, resp.Backend = b, b.Address
	return resp, nil
}

// Streams reports whether the body may be slow to arrive, so that the header should be sent to the client without
// waiting for it.
func (r *UpstreamResponse) Streams() bool {
	return r.ContentLength < 0 && r.Body != http.NoBody && (r.conn == nil || r.conn.reader.Buffered() == 0)
}

// Stream is a connection whose directions end separately.
type Stream interface {
	net.Conn
	CloseWrite() error
}

// Tunnel is the connection of a response with status 101.
type Tunnel struct {
	Stream Stream
	TCP    *net.TCPConn // below Stream
	// Early was read from Stream together with the response.
	Early []byte

	backend *Backend
}

// Hijack takes the connection from a response with status 101. It no longer ends with the request's
// context or the response, and holds none of their memory.
func (r *UpstreamResponse) Hijack() *Tunnel {
	r.detach()
	r.hijacked = true
	early, _ := r.conn.reader.Peek(r.conn.reader.Buffered())
	return &Tunnel{Stream: r.conn.stream, TCP: r.conn.TCPConn, Early: early, backend: r.backend}
}

// Close ends the tunnel.
func (t *Tunnel) Close() {
	_ = t.TCP.Close()
	t.backend.Release()
}

// Close ends the request.
func (r *UpstreamResponse) Close() {
	if r.hijacked {
		return
	}
	defer r.backend.Release()
	switch {
	case r.conn == nil:
		_ = r.Body.Close()
	case r.detach() && r.reusable():
		r.backend.put(r.conn)
	default:
		_ = r.conn.Close()
	}
}
