package proxy

import (
	"context"
	"errors"
	"io"
	"net/netip"
	"os"
	"syscall"
)

// AttemptError is the failure of the last backend that was tried.
type AttemptError struct {
	Backend netip.AddrPort
	err     error
}

func (e *AttemptError) Error() string { return e.Backend.String() + ": " + e.err.Error() }
func (e *AttemptError) Unwrap() error { return e.err }

const causeNoTask = "no task is ready"

// Cause describes why a request to a backend has failed, for the access log and for "skep status". The result is one of
// a few constant texts, so failures can be counted by cause, and it repeats nothing that a backend has sent.
func Cause(err error) string {
	unsent := errors.As(err, new(unsentError)) // the backend cannot have acted on the request
	switch {
	case errors.Is(err, ErrNoBackend):
		return causeNoTask
	case errors.Is(err, errHandshake):
		return "the TLS handshake with the task failed"
	case errors.Is(err, syscall.ECONNREFUSED):
		return "the task refused the connection"
	case errors.Is(err, errGone):
		return "the task was removed from the route"
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.EADDRNOTAVAIL):
		return "the proxy has run out of sockets"
	case unsent && (errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded)):
		return "the task did not accept the connection in time"
	case unsent:
		return "the task can't be reached"
	case errors.Is(err, errDead), errors.Is(err, syscall.ETIMEDOUT), errors.Is(err, syscall.EHOSTUNREACH):
		return "the task's node does not respond"
	case errors.Is(err, errLongHeader):
		return "the header of the task's response is too long"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return "the task closed the connection"
	}
	return "the task's response is not valid in the route's protocol"
}
