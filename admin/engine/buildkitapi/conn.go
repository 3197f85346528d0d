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

// upgrade takes the connection over for HTTP/2, and closes it when serve returns or the request is cancelled.
func upgrade(w http.ResponseWriter, r *http.Request, serve func(context.Context, net.Conn)) error {
	if r.Header.Get("Upgrade") != "h2c" {
		return httpapi.Invalid("%s is for buildx, and needs the header Upgrade: h2c", r.URL.Path)
	}
	conn, input, err := httpapi.TakeConn(w)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	if _, err = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n"); err == nil {
		serve(ctx, takenConn{conn, input, cancel})
	}
	return nil
}

// takenConn reads first what came with the request.
type takenConn struct {
	net.Conn
	input *bufio.Reader
	// end is called when the client has gone. A session would notice that only at its next health check.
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
		ErrorLog:    log.New(io.Discard, "", 0), // buildx opens a connection only to see whether it can
	}
	defer server.Close()
	_ = server.Serve(&oneConn{conn: conn, ended: ctx.Done()}) // the error is that of oneConn
}

// oneConn is a listener that has one connection.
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
