package treesync

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/containerd/errdefs"
	"golang.org/x/time/rate"

	"skep/store/errkind"
)

const (
	pumpBuffer  = 256 << 10
	pumpBuffers = 4
)

var errBroken = errkind.Errorf(errdefs.ErrUnavailable, "the connection broke")

// broken does not wrap its cause, so that no io.EOF is taken for the end of a list.
func broken(cause error) error {
	return fmt.Errorf("%w: %s", errBroken, cause.Error())
}

func buffers() chan []byte {
	free := make(chan []byte, pumpBuffers)
	for range pumpBuffers {
		free <- make([]byte, pumpBuffer)
	}
	return free
}

// inflow reads ahead in a goroutine, so that a read can be cancelled.
type inflow struct {
	life       context.Context //nolint:containedctx // of the sync, which it does not outlive
	full, free chan []byte
	alarm      chan error
	// err is set before full is closed.
	err          error
	buffer, rest []byte
}

func newInflow(life context.Context, from io.Reader) *inflow {
	in := &inflow{life: life, full: make(chan []byte, pumpBuffers), free: buffers(), alarm: make(chan error, 1)}
	go in.run(from)
	return in
}

func (in *inflow) run(from io.Reader) {
	for {
		select {
		case <-in.life.Done():
			return
		case buf := <-in.free:
			n, err := from.Read(buf[:pumpBuffer])
			in.full <- buf[:n]
			if err != nil {
				in.err = broken(err)
				close(in.full)
				return
			}
		}
	}
}

// interrupt makes one read fail. It may be called once.
func (in *inflow) interrupt(err error) { in.alarm <- err }

func (in *inflow) Read(p []byte) (int, error) {
	for len(in.rest) == 0 {
		if in.buffer != nil {
			in.free <- in.buffer
			in.buffer = nil
		}
		select {
		case <-in.life.Done():
			return 0, context.Cause(in.life)
		case err := <-in.alarm:
			return 0, err
		case buf, ok := <-in.full:
			if !ok {
				return 0, in.err
			}
			in.buffer, in.rest = buf, buf
		}
	}
	n := copy(p, in.rest)
	in.rest = in.rest[n:]
	return n, nil
}

// outflow writes in a goroutine, at a limited rate.
type outflow struct {
	life       context.Context //nolint:containedctx // of the sync, which it does not outlive
	full, free chan []byte
	// stopped is closed once all is written after finish, or once err is set.
	stopped chan struct{}
	err     error
	buffer  []byte
}

func newOutflow(life context.Context, to io.Writer, bytesPerSecond int64) *outflow {
	out := &outflow{life: life, full: make(chan []byte, pumpBuffers), free: buffers(), stopped: make(chan struct{})}
	limiter := rate.NewLimiter(rate.Inf, pumpBuffer)
	if bytesPerSecond > 0 {
		limiter = rate.NewLimiter(rate.Limit(bytesPerSecond), int(min(bytesPerSecond/10+1, pumpBuffer)))
	}
	go func() {
		defer close(out.stopped)
		out.err = out.run(to, limiter)
	}()
	return out
}

func (out *outflow) run(to io.Writer, limiter *rate.Limiter) error {
	for {
		select {
		case <-out.life.Done():
			return context.Cause(out.life)
		case buf, ok := <-out.full:
			if !ok {
				return nil
			}
			for part := range slices.Chunk(buf, limiter.Burst()) {
				if limiter.WaitN(out.life, len(part)) != nil {
					return context.Cause(out.life)
				}
				if _, err := to.Write(part); err != nil {
					return broken(err)
				}
			}
			out.free <- buf
		}
	}
}

func (out *outflow) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		if out.buffer == nil {
			select {
			case <-out.life.Done():
				return 0, context.Cause(out.life)
			case <-out.stopped:
				return 0, out.err
			case buf := <-out.free:
				out.buffer = buf[:0]
			}
		}
		n := min(len(rest), pumpBuffer-len(out.buffer))
		out.buffer, rest = append(out.buffer, rest[:n]...), rest[n:]
		if len(out.buffer) == pumpBuffer {
			out.flush()
		}
	}
	return len(p), nil
}

// flush passes on what was written. It does not wait.
func (out *outflow) flush() {
	if out.buffer != nil {
		out.full <- out.buffer
		out.buffer = nil
	}
}

// finish waits until all is written. Nothing may be written afterwards.
func (out *outflow) finish() {
	out.flush()
	close(out.full)
	select {
	case <-out.life.Done():
	case <-out.stopped:
	}
}
