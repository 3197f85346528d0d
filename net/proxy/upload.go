package proxy

import (
	"errors"
	"io"
	"net/http"
	"os"
	"sync"
	"time"
)

// discardTime is how long the rest of an unwanted body is read, so that the client gets the response
// and not a reset.
const discardTime = 2 * time.Second

// upload is the body of a request, which another goroutine sends to the backend. A nil upload is that
// of a request without a body.
type upload struct {
	x     *exchange
	stall time.Duration // 0 for no limit

	reading sync.Mutex // held during Read
	mu      sync.Mutex
	begun   bool  // guarded by mu
	stopped bool  // guarded by mu
	err     error // guarded by mu; io.EOF if all was read
	// deadline is that of the Read that is under way, or zero. It is guarded by mu.
	deadline time.Time
}

func (x *exchange) newUpload(r *route) *upload {
	_ = x.control.EnableFullDuplex() // a backend may answer while it still reads
	u := &upload{x: x, stall: x.server.limits.Stall}
	if r.H2C && x.r.ProtoMajor == 2 && x.r.ContentLength < 0 {
		u.stall = 0 // a stream of gRPC may pause for any time
	}
	return u
}

func (u *upload) Read(b []byte) (int, error) {
	u.reading.Lock()
	defer u.reading.Unlock()
	if err := u.begin(); err != nil {
		return 0, err
	}
	n, err := u.x.r.Body.Read(b)
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.stopped {
		u.err, u.deadline = err, time.Time{}
		if u.stall > 0 { // the backend may take its time with these bytes
			_ = u.x.control.SetReadDeadline(time.Time{})
		}
	}
	return n, err
}

func (u *upload) begin() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.err != nil {
		return u.err
	}
	if u.stopped {
		return http.ErrBodyReadAfterClose
	}
	u.begun = true
	if u.stall > 0 {
		u.deadline = time.Now().Add(u.stall)
		_ = u.x.control.SetReadDeadline(u.deadline)
	}
	return nil
}

// Close ends a Read that waits for a stream of HTTP/2. With HTTP/1 that would also end the response. A
// body that was not touched stays open for the next backend.
func (u *upload) Close() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.begun && !u.stopped && u.x.r.ProtoMajor == 2 {
		u.interrupt()
	}
	return nil
}

// interrupt needs mu.
func (u *upload) interrupt() {
	if !u.stopped && u.err == nil {
		_ = u.x.control.SetReadDeadline(time.Unix(1, 0))
	}
	if u.overdue() {
		u.err = os.ErrDeadlineExceeded
	}
	u.stopped, u.deadline = true, time.Time{}
}

// overdue reports whether the Read that is under way has timed out. The server cancels the request
// before that Read returns, so its error comes too late to tell a stalled client from one that has left.
// It needs mu.
func (u *upload) overdue() bool {
	return !u.deadline.IsZero() && !time.Now().Before(u.deadline)
}

// stop returns when nothing uses the request any more.
func (u *upload) stop() {
	if u == nil {
		return
	}
	u.mu.Lock()
	u.interrupt()
	u.mu.Unlock()
	u.reading.Lock()
	defer u.reading.Unlock()
	if u.x.r.ProtoMajor == 1 && !u.complete() {
		_ = u.x.control.SetReadDeadline(time.Now().Add(discardTime))
	}
}

func (u *upload) result() error {
	if u == nil {
		return io.EOF
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.overdue() {
		return os.ErrDeadlineExceeded
	}
	return u.err
}

func (u *upload) complete() bool { return errors.Is(u.result(), io.EOF) }

// failure returns what the client did wrong, if anything.
func (u *upload) failure() error {
	if err := u.result(); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

func timedOut(err error) bool { return errors.Is(err, os.ErrDeadlineExceeded) }
