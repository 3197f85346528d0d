// SPDX-License-Identifier: Apache-2.0

package dns

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"
)

// Limits of forwarding.
const (
	maxUpstreams   = 3
	maxInFlight    = 1024 // queries at a time; more fail at once
	forwardTimeout = 4 * time.Second
	// nextServerAfter is how long a server may take before the next one is queried,
	// too.
	nextServerAfter = 1200 * time.Millisecond
	// slowFor is how long a server that did not answer is queried last.
	slowFor = 10 * time.Second
)

var (
	errNoUpstream = errors.New("no upstream name server is configured")
	errBusy       = errors.New("too many queries at a time")
	errSilent     = errors.New("the DNS query timed out")
)

// forwarder sends queries to other name servers.
type forwarder struct {
	dial     dialer
	inFlight chan struct{} // holds a value for each query

	mu   sync.Mutex
	slow map[upstream]time.Time // servers that are queried last, until the time given
}

// upstream is a name server as seen from a namespace. An empty namespace is that of
// this process.
type upstream struct {
	namespace string
	server    netip.AddrPort
}

func newForwarder() *forwarder {
	return &forwarder{dial: dialUpstream, inFlight: make(chan struct{}, maxInFlight), slow: map[upstream]time.Time{}}
}

// attempt is the result of a query to one server.
type attempt struct {
	upstream upstream
	reply    []byte
	err      error
}

// forward sends a client's packet to name servers and returns the first answer. It
// queries the next server when one fails, and also when one does not answer for some
// time. If all servers refuse to answer, it returns the last refusal.
func (f *forwarder) forward(ctx context.Context, namespace string, servers []netip.AddrPort, packet []byte, stream bool) ([]byte, error) {
	if len(servers) == 0 {
		return nil, errNoUpstream
	}
	select {
	case f.inFlight <- struct{}{}:
		defer func() { <-f.inFlight }()
	default:
		return nil, errBusy
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithTimeoutCause(ctx, forwardTimeout, errSilent)
	defer cancel()
	candidates := f.order(namespace, servers)
	results := make(chan attempt, len(candidates)) // no attempt waits to send its result
	start := func(u upstream) {
		running.Go(func() {
			reply, err := f.exchange(ctx, u, packet, stream)
			results <- attempt{u, reply, err}
		})
	}
	return f.race(ctx, candidates, start, results)
}

// race starts the attempts one by one until one has an answer.
func (f *forwarder) race(ctx context.Context, candidates []upstream, start func(upstream), results <-chan attempt) ([]byte, error) {
	hurry := time.NewTimer(nextServerAfter)
	defer hurry.Stop()
	var waiting []upstream
	next := func() {
		if len(candidates) == 0 {
			return
		}
		waiting = append(waiting, candidates[0])
		start(candidates[0])
		candidates = candidates[1:]
		hurry.Reset(nextServerAfter)
	}
	next()
	var refusal []byte
	var errs []error
	for len(waiting) > 0 {
		select {
		case <-ctx.Done():
			f.noteSilent(upstream{}, waiting)
			return refusalOr(refusal, append(errs, context.Cause(ctx)))
		case <-hurry.C:
			next()
		case a := <-results:
			if a.err != nil && ctx.Err() != nil {
				continue // the timeout is the error to report
			}
			waiting = slices.DeleteFunc(waiting, func(u upstream) bool { return u == a.upstream })
			if a.err == nil && !cannotAnswer(a.reply) {
				f.noteSilent(a.upstream, waiting)
				return a.reply, nil
			}
			if a.err == nil {
				refusal = a.reply
			}
			errs = append(errs, a.err)
			next()
		}
	}
	return refusalOr(refusal, errs)
}

// refusalOr returns the refusal if there is one, since it says more than a timeout.
func refusalOr(refusal []byte, errs []error) ([]byte, error) {
	if refusal != nil {
		return refusal, nil
	}
	return nil, errors.Join(errs...)
}

// cannotAnswer reports whether another server may have a better answer.
func cannotAnswer(reply []byte) bool {
	switch int(reply[3] & 0xf) {
	case dns.RcodeServerFailure, dns.RcodeRefused, dns.RcodeNotImplemented:
		return true
	}
	return false
}

// order returns the servers to query, the slow ones last.
func (f *forwarder) order(namespace string, servers []netip.AddrPort) []upstream {
	out := make([]upstream, 0, maxUpstreams)
	for _, s := range servers[:min(len(servers), maxUpstreams)] {
		if u := (upstream{namespace, s}); !slices.Contains(out, u) {
			out = append(out, u)
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	slow := func(u upstream) int {
		if f.slow[u].After(now) {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(out, func(x, y upstream) int { return cmp.Compare(slow(x), slow(y)) })
	return out
}

// noteSilent marks the servers silent as slow, and unmarks from, which has answered.
func (f *forwarder) noteSilent(from upstream, silent []upstream) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.slow, from)
	if len(silent) == 0 {
		return
	}
	now := time.Now()
	for u, until := range f.slow {
		if until.Before(now) {
			delete(f.slow, u)
		}
	}
	for _, u := range silent {
		f.slow[u] = now.Add(slowFor)
	}
}
