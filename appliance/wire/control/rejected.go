package control

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"
	"time"
)

// In TLS 1.3 a client's handshake is over before the server has checked its certificate. A
// rejection comes later, as an alert and the end of the connection, while the client writes its
// first request. Whichever the client meets first, its caller must learn of the alert.

// Rejected reports whether the other side refused the TLS handshake, as managers do if the
// certificate has expired or leads to no trusted root. Of joined errors, as from several managers, any one is enough.
func Rejected(err error) bool {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		return slices.ContainsFunc(joined.Unwrap(), Rejected)
	}
	if e, ok := err.(*net.OpError); ok && e.Op == "remote error" { //nolint:errorlint // errors.As stops at the first
		return true
	}
	return err != nil && Rejected(errors.Unwrap(err))
}

// Write hides that the other side has closed a connection whose alert may still be unread. The
// next read fails, with the reason.
func (l *link) Write(b []byte) (int, error) {
	n, err := l.Conn.Write(b)
	if err != nil && l.unjudged.Load() && (errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET)) {
		return len(b), nil
	}
	return n, err
}

// awaitVerdict notes that the handshake of conn, which is above l, is over on this side.
func (l *link) awaitVerdict(conn *tls.Conn) {
	l.above = conn
	l.unjudged.Store(true)
}

// explain adds to err the alert that ended the connection, if one did. HTTP/2 drops an alert that
// it reads before its first request, but TLS repeats it. Nobody may need the connection any more.
func (l *link) explain(err error) error {
	if Rejected(err) {
		return err
	}
	_ = l.SetReadDeadline(time.Now()) // it may be closed
	if _, readErr := l.above.Read(make([]byte, 1)); Rejected(readErr) {
		return fmt.Errorf("%w: %w", readErr, err)
	}
	return err
}
