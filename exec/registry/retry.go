package registry

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"syscall"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"skep/store/pace"
)

// attempts is how often a request is tried at one endpoint.
const attempts = 4

// each calls f for the endpoints, first the mirrors and then the registry itself, until one
// succeeds. Temporary errors are retried at the same endpoint. If all fail, it returns the
// registry's error. A mirror that fails with anything but 404 is marked as gone, and later calls
// skip it.
//
// The context that f gets may be canceled when f returns. A response whose body is read after
// that must be requested with another context.
func (r *Repository) each(ctx context.Context, f func(ctx context.Context, e *endpoint, client *http.Client) error) error {
	if isImageID(r.named) {
		return ErrImageID
	}
	var err error
	for i, e := range r.endpoints {
		others := len(r.endpoints) - 1 - i
		if others > 0 && e.gone.Load() {
			continue
		}
		err = e.tryEndpoint(ctx, others, f)
		if err == nil || ctx.Err() != nil {
			return err
		}
		if status, ok := errors.AsType[*transport.Error](err); !ok || status.StatusCode != http.StatusNotFound {
			e.gone.Store(true)
		}
	}
	return err
}

// tryEndpoint calls f for one endpoint. If time is limited, it leaves an equal share for each of
// the others that follow. After a timeout it tries again only if there are no others.
func (e *endpoint) tryEndpoint(ctx context.Context, others int, f func(context.Context, *endpoint, *http.Client) error) error {
	if end, limited := ctx.Deadline(); limited && others > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(end)/time.Duration(others+1))
		defer cancel()
	}
	for n := 1; ; n++ {
		known := e.challenge.Load()
		client, err := e.connect(ctx)
		if err == nil {
			err = f(ctx, e, client)
		}
		// Retry a refusal at once if there is a new way to log in: the registry has just asked
		// for a token, or the node's own credentials can replace the user's.
		if denied(err) && (e.challenge.Load() != known || e.useSpare()) {
			continue
		}
		if err == nil || n >= attempts || ctx.Err() != nil || !isTemporary(err) || others > 0 && isTimeout(err) {
			return err
		}
		if err := backoff(ctx, n); err != nil {
			return err
		}
	}
}

// backoff pauses before the n-th repetition: 0.2 s at first, doubled each time, with jitter.
func backoff(ctx context.Context, n int) error {
	b := pace.Backoff{First: 200 * time.Millisecond, Max: 6400 * time.Millisecond}
	d := b.After(n - 1)
	return pace.Pause(ctx, d/2+rand.N(d))
}

// outages are the statuses that are temporary whatever error code comes with them.
var outages = []int{http.StatusRequestTimeout, http.StatusInternalServerError, http.StatusServiceUnavailable, http.StatusGatewayTimeout}

// isTemporary reports whether a request may succeed at the next try.
func isTemporary(err error) bool {
	// The server's Retry-After is longer than a request may wait.
	if _, ok := errors.AsType[*busyError](err); ok {
		return false
	}
	if status, ok := errors.AsType[*transport.Error](err); ok {
		return status.Temporary() || slices.Contains(outages, status.StatusCode)
	}
	if dns, ok := errors.AsType[*net.DNSError](err); ok {
		return dns.IsTemporary || dns.IsTimeout
	}
	return errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || isTimeout(err)
}

// isTimeout reports whether the endpoint did not answer in time.
func isTimeout(err error) bool {
	var timeout net.Error
	return errors.As(err, &timeout) && timeout.Timeout()
}
