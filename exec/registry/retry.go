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

const (
	// attempts is how often a request is tried at one endpoint.
	attempts = 4
	// patience is how long a registry may have an outage, such as a restart behind a load balancer. A request is tried
	// beyond its attempts for that long.
	patience = 10 * time.Second
)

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
		if !hasStatus(err, http.StatusNotFound) {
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
	var failsSince time.Time
	isRenewed := false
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
		// Some registries refuse an expired token with 400, for which the library gets no new one.
		if hasStatus(err, http.StatusBadRequest) && !isRenewed && e.dropToken() {
			isRenewed = true
			continue
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
		if failsSince.IsZero() {
			failsSince = time.Now()
		}
		isLast := others == 0
		hasAttempts := n < attempts && isTemporary(err) && (isLast || !isTimeout(err))
		awaitsOutage := isLast && e.hasOutage(err) && time.Since(failsSince) < patience
		if !hasAttempts && !awaitsOutage {
			return err
		}
		if err := backoff(ctx, n); err != nil {
			return err
		}
	}
}

// backoff pauses before the n-th repetition: 0.2 s at first, doubled up to 1.6 s, with jitter.
func backoff(ctx context.Context, n int) error {
	b := pace.Backoff{First: 200 * time.Millisecond, Max: 1600 * time.Millisecond}
	d := b.After(n - 1)
	return pace.Pause(ctx, d/2+rand.N(d))
}

// outages are the statuses that are temporary whatever error code comes with them.
var outages = []int{http.StatusRequestTimeout, http.StatusInternalServerError, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}

func hasStatus(err error, codes ...int) bool {
	status, ok := errors.AsType[*transport.Error](err)
	return ok && slices.Contains(codes, status.StatusCode)
}

// hasOutage reports whether a registry, or its name server, exists and does not work at the moment. A machine
// without a network gets other errors, and must not wait.
func (e *endpoint) hasOutage(err error) bool {
	if _, isBusy := errors.AsType[*busyError](err); isBusy {
		return false // the request has waited already
	}
	if dns, ok := errors.AsType[*net.DNSError](err); ok {
		return dns.IsTimeout || dns.Err == serverFailure
	}
	hasStopped := e.hasResponded.Load() && errors.Is(err, syscall.ECONNREFUSED)
	return hasStopped || hasStatus(err, outages...)
}

// serverFailure is how package net reports SERVFAIL. It exports no error for that.
const serverFailure = "server misbehaving"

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
