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
	"syscall"
	"time"
)

// Before a task gets traffic, the node checks that it accepts connections and answers the HTTP checks of its routes.
// This file sends those probes, from inside the container's network namespace.

// answerTimeout limits one connection or request.
const answerTimeout = 5 * time.Second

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
		return fmt.Sprintf("accepts no connection at %s: %s", to, cause(err))
	}
	_ = conn.Close()
	return ""
}

// Ask sends the request of a check to the container's address at. Its result is like that of [ServingContainer.Connect].
func (box ServingContainer) Ask(ctx context.Context, at netip.Addr, c ServingCheck) (problem string) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	to, scheme := netip.AddrPortFrom(at, c.Port), "http"
	transport := &http.Transport{
		DialContext:       func(context.Context, string, string) (net.Conn, error) { return box.dial(ctx, to) },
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
		return fmt.Sprintf("cannot be asked for %s: %s", c.Path, cause(err))
	}
	req.Host = c.Host
	req.Header.Set("User-Agent", "skep-check")
	// Without this, a program that redirects to HTTPS would pass before it has done anything.
	req.Header.Set("X-Forwarded-Proto", "https")
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return fmt.Sprintf("does not answer its check %s: %s", c.Path, cause(err))
	}
	_ = resp.Body.Close()
	if resp.StatusCode >= http.StatusBadRequest {
		return fmt.Sprintf("answers its check %s with status %d", c.Path, resp.StatusCode)
	}
	return ""
}

// cause describes an error without its addresses. The source port differs in each attempt, and each new text in a task's
// status is a write to the swarm's store.
func cause(err error) string {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno.Error()
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) {
		return "no answer within " + answerTimeout.String()
	}
	return "the connection has ended without a valid answer"
}
