package hello

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
)

// splitter is a listener for the connections that begin with an HTTP request. It
// echoes the others.
type splitter struct {
	net.Listener
	clientConns *clientConns
	web         chan net.Conn
	ended       chan struct{} // closed when run returns
	conns       sync.WaitGroup
}

func newSplitter(l net.Listener, v *clientConns) *splitter {
	return &splitter{Listener: l, clientConns: v, web: make(chan net.Conn), ended: make(chan struct{})}
}

// run accepts connections until the listener is closed. Those that are not HTTP,
// or undecided, are closed when ctx ends.
func (s *splitter) run(ctx context.Context) error {
	defer close(s.ended)
	for {
		c, err := s.Listener.Accept()
		if err != nil {
			return err
		}
		s.clientConns.add(1)
		s.conns.Go(func() { s.sort(ctx, c) })
	}
}

// Accept returns the next HTTP connection.
func (s *splitter) Accept() (net.Conn, error) {
	select {
	case c := <-s.web:
		return c, nil
	case <-s.ended:
		return nil, net.ErrClosed
	}
}

func (s *splitter) sort(ctx context.Context, c net.Conn) {
	release := context.AfterFunc(ctx, func() { _ = c.Close() })
	head := make([]byte, 0, 16)
	for undecided(head) {
		n, err := c.Read(head[len(head):cap(head)])
		head = head[:len(head)+n]
		if err != nil {
			break
		}
	}
	if !isHTTP(head) {
		s.clientConns.add(-1)
		_, _ = io.Copy(c, io.MultiReader(bytes.NewReader(head), c))
		release()
		_ = c.Close()
		return
	}
	release()
	select {
	case s.web <- replayed{c, io.MultiReader(bytes.NewReader(head), c)}:
	case <-s.ended:
		s.clientConns.add(-1)
		_ = c.Close()
	}
}

// replayed is a connection whose first bytes were already read.
type replayed struct {
	net.Conn
	r io.Reader
}

func (c replayed) Read(p []byte) (int, error) { return c.r.Read(p) }

func methods() []string {
	return []string{
		http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch,
		http.MethodDelete, http.MethodOptions, http.MethodTrace, http.MethodConnect,
	}
}

// undecided reports whether more bytes could make head the beginning of a
// request.
func undecided(head []byte) bool {
	for _, m := range methods() {
		if len(head) <= len(m) && strings.HasPrefix(m+" ", string(head)) {
			return true
		}
	}
	return false
}

func isHTTP(head []byte) bool {
	for _, m := range methods() {
		if strings.HasPrefix(string(head), m+" ") {
			return true
		}
	}
	return false
}
