package backend

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"skep/store/pace"
)

// A backup can take hours, and should survive a short outage of its target. This file repeats calls that fail because
// the server is unreachable or busy, with exponential backoff.

// How long a call is repeated during an outage.
const (
	// LongOutage applies once the target has answered a call, because giving up would waste the work so far.
	LongOutage = 10 * time.Minute
	// Before that we give up sooner, because the address may be wrong and a user may be waiting. A server that replies
	// that it is busy does exist, and gets more time.
	firstOutage     = 3 * time.Second
	firstBusyOutage = 30 * time.Second

	firstBackoff = 100 * time.Millisecond
	maxBackoff   = 10 * time.Second
)

// ErrAway matches the errors of a temporary outage, after which the target may work again by itself.
var ErrAway = errors.New("the backup target is temporarily unavailable")

// outage is an error for which a call is repeated.
type outage struct {
	cause error
	// answered is set if the server itself has reported it.
	answered bool
}

func (o *outage) Error() string { return o.cause.Error() }

// Is matches only [ErrAway]. There is no Unwrap, so that the io.EOF of a lost connection is not mistaken for the end of
// a file.
func (*outage) Is(target error) bool { return target == ErrAway }

// retrying repeats the calls to a server. All of them are idempotent.
type retrying struct {
	inner Backend
	// worked is set once the target has given a proper answer.
	worked atomic.Bool
}

func (r *retrying) limit(o *outage) time.Duration {
	switch {
	case r.worked.Load():
		return LongOutage
	case o.answered:
		return firstBusyOutage
	}
	return firstOutage
}

// repeat calls call until its error is no [outage], the outage has lasted too long, or ctx ends.
func repeat[T any](ctx context.Context, r *retrying, call func() (T, error)) (T, error) {
	var since time.Time
	backoff := pace.Backoff{First: firstBackoff, Max: maxBackoff}
	for {
		began := time.Now()
		result, err := call()
		o, away := errors.AsType[*outage](err)
		if !away {
			r.worked.Store(true)
			return result, err
		}
		if since.IsZero() {
			since = began
		}
		if lasted := time.Since(since); lasted >= r.limit(o) {
			return result, fmt.Errorf("%w (tried for %s)", err, lasted.Round(time.Second))
		}
		if cause := pace.Pause(ctx, backoff.Next()); cause != nil {
			return result, fmt.Errorf("%w: %w", cause, err)
		}
	}
}

func (r *retrying) Save(ctx context.Context, path string, data []byte) error {
	_, err := repeat(ctx, r, func() (struct{}, error) { return struct{}{}, r.inner.Save(ctx, path, data) })
	return err
}

func (r *retrying) Load(ctx context.Context, path string, offset, length int64) ([]byte, error) {
	return repeat(ctx, r, func() ([]byte, error) { return r.inner.Load(ctx, path, offset, length) })
}

func (r *retrying) List(ctx context.Context, dir string) ([]File, error) {
	return repeat(ctx, r, func() ([]File, error) { return r.inner.List(ctx, dir) })
}

func (r *retrying) Size(ctx context.Context, path string) (int64, error) {
	return repeat(ctx, r, func() (int64, error) { return r.inner.Size(ctx, path) })
}

func (r *retrying) Remove(ctx context.Context, path string) error {
	_, err := repeat(ctx, r, func() (struct{}, error) { return struct{}{}, r.inner.Remove(ctx, path) })
	return err
}

func (r *retrying) Close() error { return r.inner.Close() }
