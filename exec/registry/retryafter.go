package registry

import (
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"skep/store/pace"
)

const (
	// maxPause is the longest Retry-After that is followed.
	maxPause = 30 * time.Second
	// maxPauses is how often it is followed for one request, except during an outage.
	maxPauses = 3
)

// busyRetrier repeats a request when a busy server asks for that (Retry-After).
type busyRetrier struct{ next http.RoundTripper }

func (p *busyRetrier) RoundTrip(r *http.Request) (*http.Response, error) {
	began := time.Now()
	for n := 0; ; n++ {
		resp, err := p.next.RoundTrip(r)
		if err != nil {
			return nil, err
		}
		pause, busy := retryAfter(resp)
		if !busy {
			return resp, nil
		}
		until, limited := r.Context().Deadline()
		awaitsOutage := resp.StatusCode == http.StatusServiceUnavailable && time.Since(began) < patience
		if n >= maxPauses {
			pause = max(pause, time.Second)
		}
		if n >= maxPauses && !awaitsOutage || pause > maxPause || limited && time.Until(until) < pause {
			err := transport.CheckError(resp)
			_ = resp.Body.Close()
			return nil, &busyError{err, pause}
		}
		if err := pace.Pause(r.Context(), pause); err != nil {
			_ = resp.Body.Close()
			return nil, err
		}
		if r = repeatable(r); r == nil {
			return resp, nil // the caller has the body and repeats the request
		}
		_ = resp.Body.Close()
	}
}

// repeatable returns a copy of the request to send again, or nil if its body cannot be sent
// again.
func repeatable(r *http.Request) *http.Request {
	r = r.Clone(r.Context())
	if r.Body == nil || r.Body == http.NoBody {
		return r
	}
	if r.GetBody == nil {
		return nil
	}
	body, err := r.GetBody()
	if err != nil {
		return nil
	}
	r.Body = body
	return r
}

// retryAfter returns the pause that a busy server asks for, in seconds or by a date.
func retryAfter(resp *http.Response) (time.Duration, bool) {
	text := resp.Header.Get("Retry-After")
	if text == "" || resp.StatusCode != http.StatusTooManyRequests && resp.StatusCode != http.StatusServiceUnavailable {
		return 0, false
	}
	if seconds, err := strconv.Atoi(text); err == nil {
		return time.Duration(max(0, seconds)) * time.Second, true
	}
	at, err := http.ParseTime(text)
	return max(0, time.Until(at)), err == nil
}

// busyError is the answer of a server that asks for a longer pause than a request may take.
// The request is not repeated.
type busyError struct {
	error

	pause time.Duration
}

func (e *busyError) Error() string {
	return fmt.Sprintf("%v: the registry asks to retry in %v", e.error, e.pause.Round(time.Second))
}

func (e *busyError) Unwrap() error { return e.error }
