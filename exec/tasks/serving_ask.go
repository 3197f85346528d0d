package tasks

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"skep/store/object"
)

// Before a task gets traffic, the node checks that it accepts connections and answers the HTTP checks of its routes.
// This file sends those probes, from inside the container's network namespace.

const (
	// answerTimeout limits one connection or check.
	answerTimeout = 5 * time.Second
	// probeTimeout is longer, because a home page may be slow, above all for its first visitor.
	probeTimeout = time.Minute
	// maxRedirects is how many a probe follows. It keeps no cookies, so a site may redirect it for ever.
	maxRedirects = 3
)

// ServingContainer probes the container whose main process has the ID PID.
type ServingContainer struct {
	PID int
	// Within runs f on a thread in the network namespace at a path.
	Within func(path string, f func() error) error
}

// ServingCheck is a request that a container has to answer with a status below 400.
type ServingCheck struct {
	Port                 uint16
	Host, Path, Protocol string
}

func (box ServingContainer) dial(ctx context.Context, to netip.AddrPort) (conn net.Conn, err error) {
	err = box.Within(fmt.Sprintf("/proc/%d/ns/net", box.PID), func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", to.String())
		return err
	})
	return conn, err
}

// Connect opens a TCP connection to the container. It returns "" on success. Otherwise it describes the problem, in
// words that continue "its container " in the task's status.
func (box ServingContainer) Connect(ctx context.Context, to netip.AddrPort) (problem string) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	conn, err := box.dial(ctx, to)
	if err != nil {
		return fmt.Sprintf("does not accept connections at %s: %s", to, cause(err))
	}
	_ = conn.Close()
	return ""
}

// Ask sends the request of a check to the container's address at. Its result is like that of [ServingContainer.Connect].
func (box ServingContainer) Ask(ctx context.Context, at netip.Addr, c ServingCheck) (problem string) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	status, _, _, err := box.get(ctx, at, c)
	switch {
	case err != nil:
		return fmt.Sprintf("does not respond to its HTTP check %s: %s", c.Path, cause(err))
	case status >= http.StatusBadRequest:
		return fmt.Sprintf("responds to its HTTP check %s with status %d", c.Path, status)
	}
	return ""
}

// Probe sends a request that nobody has chosen as a check, so the program may well refuse it. A refusal shows that the
// program is up, even one below HTTP: a gRPC server may reset the stream, and a TLS server may want a certificate.
func (box ServingContainer) Probe(ctx context.Context, at netip.Addr, c ServingCheck) object.Response {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	status, next, hasSpoken, err := box.get(ctx, at, c)
	// Many sites only redirect from their root, to a login or a language.
	for hops := 0; next != "" && hops < maxRedirects; hops++ {
		c.Path = next
		status, next, hasSpoken, err = box.get(ctx, at, c)
	}
	switch {
	case err != nil && (!hasSpoken || ctx.Err() != nil):
		return object.RespondsNot
	case status < http.StatusInternalServerError:
		return object.RespondsWell
	case status == http.StatusServiceUnavailable:
		return object.RespondsUnavailable
	case status == http.StatusBadGateway, status == http.StatusGatewayTimeout:
		return object.RespondsBadGateway
	}
	return object.RespondsWithError
}

// watchedConn notes whether its peer has sent anything.
type watchedConn struct {
	net.Conn
	hasRead *atomic.Bool
}

func (c watchedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.hasRead.Store(true)
	}
	return n, err
}

// get sends a request and returns the status of its response. next is the path of a redirect to the same host.
// hasSpoken is set if the container has sent anything.
func (box ServingContainer) get(ctx context.Context, at netip.Addr, c ServingCheck) (status int, next string, hasSpoken bool, _ error) {
	var hasRead atomic.Bool
	to, scheme := netip.AddrPortFrom(at, c.Port), "http"
	transport := &http.Transport{
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			conn, err := box.dial(ctx, to)
			if err != nil {
				return nil, err
			}
			return watchedConn{Conn: conn, hasRead: &hasRead}, nil
		},
		DisableKeepAlives: true, MaxResponseHeaderBytes: 1 << 20, Protocols: new(http.Protocols),
	}
	defer transport.CloseIdleConnections()
	switch c.Protocol {
	case "h2c":
		transport.Protocols.SetUnencryptedHTTP2(true)
	case "https":
		scheme = "https"
		transport.TLSClientConfig = &tls.Config{ServerName: c.Host, InsecureSkipVerify: true} //nolint:gosec // it does not leave the container
		fallthrough
	default:
		transport.Protocols.SetHTTP1(true)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+"://"+to.String()+c.Path, http.NoBody)
	if err != nil {
		return 0, "", false, err
	}
	req.Host = c.Host
	req.Header.Set("User-Agent", "skep-check")
	// Without this, a program that redirects to HTTPS would pass before it has done anything.
	req.Header.Set("X-Forwarded-Proto", "https")
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return 0, "", hasRead.Load(), err
	}
	_ = resp.Body.Close()
	isRedirect := resp.StatusCode/100 == 3
	if target, err := resp.Location(); isRedirect && err == nil && (target.Host == req.URL.Host || target.Hostname() == c.Host) {
		next = target.RequestURI()
	}
	return resp.StatusCode, next, true, nil
}

// cause describes an error without its addresses. The source port differs in each attempt, and each new text in a task's
// status is a write to the swarm's store.
func cause(err error) string {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno.Error()
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) {
		return "no response within " + answerTimeout.String()
	}
	return "the connection was closed without a valid response"
}
