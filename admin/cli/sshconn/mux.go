package sshconn

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/libp2p/go-yamux/v5"
)

// A client starts each login with offer. A Docker server passes it on to the API, which responds as to any
// ping, and the login then serves as one connection. Skep responds with acceptance instead.
// Both texts are a format.
const (
	offer      = "HEAD /_ping HTTP/1.1\r\nSkep-Multiplex: yamux\r\nHost: localhost\r\n\r\n"
	acceptance = "HTTP/1.1 101 Switching Protocols\r\n\r\n"
)

// codeNoSocket resets a stream for which the server could not connect to the API.
const codeNoSocket = 1

// maxOutput limits what a login script or a remote command may print.
const maxOutput = 1 << 20

func muxConfig() *yamux.Config {
	c := yamux.DefaultConfig()
	c.LogOutput = io.Discard
	// An upload on a slow link, or Ctrl-Z, can delay a frame for any time. ssh detects a dead peer.
	c.EnableKeepAlive = false
	c.ConnectionWriteTimeout = 24 * time.Hour
	c.InitialStreamWindowSize = 2 << 20 // that of ssh itself
	return c
}

// negotiate returns a session on p, or nil if the server does not multiplex.
func negotiate(p *process) (*yamux.Session, error) {
	_, _ = io.WriteString(p, offer) // if ssh has exited, the next read says why
	if err := skipGreeting(p.stdout); err != nil {
		return nil, p.explain(err)
	}
	response, err := http.ReadResponse(p.stdout, &http.Request{Method: http.MethodHead})
	if err != nil {
		return nil, fmt.Errorf("read the response of %s: %w", p.host, err)
	}
	_ = response.Body.Close()
	if response.StatusCode != http.StatusSwitchingProtocols {
		return nil, nil
	}
	return yamux.Client(p, muxConfig(), nil)
}

// skipGreeting discards what the user's login scripts print before the first response.
func skipGreeting(r *bufio.Reader) error {
	const start = "HTTP/1.1 "
	for range maxOutput {
		if next, err := r.Peek(len(start)); err != nil || string(next) == start {
			return err
		}
		_, _ = r.Discard(1)
	}
	return errors.New("the login shell prints more than 1 MB of text")
}

// stream is one connection in a session.
type stream struct{ *yamux.Stream }

func (s stream) Read(b []byte) (int, error) {
	n, err := s.Stream.Read(b)
	return n, s.explain(err)
}

func (s stream) Write(b []byte) (int, error) {
	n, err := s.Stream.Write(b)
	return n, s.explain(err)
}

// Close lets the peer read what was sent, and fails its writes, as a socket does. After yamux's own Close, they would block.
func (s stream) Close() error {
	_ = s.CloseWrite()
	return s.Reset()
}

func (s stream) explain(err error) error {
	reset, ok := errors.AsType[*yamux.StreamError](err)
	switch {
	case ok && reset.ErrorCode == codeNoSocket:
		return errors.New("the node is not running")
	case ok && !reset.Remote:
		return net.ErrClosed
	case err != nil && !errors.Is(err, io.EOF) && s.Session().IsClosed():
		return errLost
	}
	return err
}
