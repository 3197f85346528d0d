package ca

import (
	"net/netip"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/time/rate"

	"skep/store/errkind"
)

const (
	perSource = 1  // requests per second
	burst     = 10 // requests at once
	strangers = 20 // requests per second of all sources together
	// penalty is the extra cost of an invalid token, in requests.
	penalty = 9
	// maxSources is the most sources that are tracked. While all are in use, new sources are
	// refused.
	maxSources = 4096
)

// limiter limits the rate of requests, for each source and in total. It is cheap, and is
// checked before any cryptography.
type limiter[K comparable] struct {
	mu   sync.Mutex
	all  *rate.Limiter
	each map[K]*rate.Limiter
}

func newLimiter[K comparable](all *rate.Limiter) *limiter[K] {
	return &limiter[K]{all: all, each: map[K]*rate.Limiter{}}
}

// admit returns an error if a request exceeds a limit.
func (l *limiter[K]) admit(from K, now time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	own := l.each[from]
	if own == nil {
		if len(l.each) >= maxSources && !l.prune(now) {
			return errBusy()
		}
		own = rate.NewLimiter(perSource, burst)
		l.each[from] = own
	}
	if !own.AllowN(now, 1) || !l.all.AllowN(now, 1) {
		return errBusy()
	}
	return nil
}

// punish charges a source the penalty.
func (l *limiter[K]) punish(from K, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if own := l.each[from]; own != nil {
		own.ReserveN(now, penalty)
	}
}

// prune drops the sources whose full budget is restored, and reports whether there were any.
func (l *limiter[K]) prune(now time.Time) bool {
	before := len(l.each)
	for k, own := range l.each {
		if own.TokensAt(now) >= burst {
			delete(l.each, k)
		}
	}
	return len(l.each) < before
}

func errBusy() error {
	return errkind.Errorf(errdefs.ErrResourceExhausted, "too many requests for certificates; try again in a while")
}

// network returns the prefix of an address that counts as one source.
func network(a netip.Addr) netip.Prefix {
	a = a.Unmap().WithZone("")
	bits := 64
	if a.Is4() {
		bits = 24
	}
	p, err := a.Prefix(bits)
	if err != nil {
		return netip.Prefix{} // connections without an address count as one source
	}
	return p
}
