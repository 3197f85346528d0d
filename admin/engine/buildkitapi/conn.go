package buildkitapi

import (
	"bufio"
	"context"
	"io"
	"log"
	"net"
	"net/http"

	"skep/admin/engine/httpapi"
)

// buildx speaks gRPC, which needs HTTP/2, but reaches the node through Docker's HTTP/1.1 API. It therefore upgrades a
// request's connection to unencrypted HTTP/2 (h2c). This file takes such a connection over, and serves HTTP/2 on it.

// upgrade takes the connection over for HTTP/2, and closes it when serve returns or the request is cancelled.
func upgrade(w http.ResponseWriter, r *http.Request, serve func(context.Context, net.Conn)) error {
	if r.Header.Get("Upgrade") != "h2c" {
		return httpapi.Invalid("%s is for buildx, and needs the header Upgrade: h2c", r.URL.Path)
	}
	_, _ = io.CopyN(io.Discard, r.Body, 1) // dockerode sends an empty chunked body, whose end is no HTTP/2
	conn, input, err := httpapi.TakeConn(w)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	if _, err = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n"); err == nil {
		serve(ctx, takenConn{Conn: conn, input: input, end: cancel})
	}
	return nil
}

// takenConn is a hijacked connection. It reads through the buffer that may hold bytes sent along with the request.
type takenConn struct {
	net.Conn
	input *bufio.Reader
	// end cancels the connection's context when a read fails or the connection is closed. Without it, a BuildKit
	// session would notice a lost client only at its next health check.
	end func()
}

func (c takenConn) Read(p []byte) (int, error) {
	n, err := c.input.Read(p)
	if err != nil {
		c.end()
	}
	return n, err
}

func (c takenConn) Close() error {
	c.end()
	return c.Conn.Close()
}

// serveHTTP2 serves one connection until ctx ends.
func serveHTTP2(ctx context.Context, conn net.Conn, h http.Handler) {
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	server := &http.Server{
		Handler: h, Protocols: &protocols, ReadHeaderTimeout: sessionWait,
		BaseContext: func(net.Listener) context.Context { return ctx },
		ErrorLog:    log.New(io.Discard, "", 0), // buildx probes with connections that it drops at once
	}
	defer server.Close()
	_ = server.Serve(&oneConn{conn: conn, ended: ctx.Done()}) // it always ends with the listener's net.ErrClosed
}

// oneConn is a listener for a single connection, because [http.Server] serves only listeners. The second Accept
// blocks until ended is closed, which keeps Serve running.
type oneConn struct {
	conn     net.Conn
	accepted bool
	ended    <-chan struct{}
}

func (l *oneConn) Accept() (net.Conn, error) {
	if l.accepted {
		<-l.ended
		return nil, net.ErrClosed
	}
	l.accepted = true
	return l.conn, nil
}

func (l *oneConn) Addr() net.Addr { return l.conn.LocalAddr() }
func (*oneConn) Close() error     { return nil }
