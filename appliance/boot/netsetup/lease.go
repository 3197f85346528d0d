package netsetup

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv6"

	"skep/store/pace"
)

const (
	// forever is the lifetime of what does not expire.
	forever = 50 * 365 * 24 * time.Hour
	// A request is sent this many times. The wait for an answer begins at firstTimeout and doubles.
	attempts     = 4
	firstTimeout = time.Second
)

var (
	errNoAnswer = errors.New("no server responds")
	errRefused  = errors.New("the server refuses the address")
)

// lease is what a source has said. It is not changed once a device has it.
type lease struct {
	// From renew on the server is asked to extend the lease, from rebind on any server.
	renew, rebind, until time.Time

	address  netip.Prefix
	routes   []route
	mtu      int
	dns, ntp []netip.Addr
	search   []string
	hostname string

	ack    *dhcpv4.DHCPv4
	server dhcpv6.DUID
}

// newLease returns a lease with its times. It replaces t1 and t2 if they are absent or
// out of order.
func newLease(now time.Time, t1, t2, valid time.Duration) *lease {
	valid = min(max(valid, 10*time.Second), forever)
	if t2 <= 0 || t2 >= valid {
		t2 = valid / 8 * 7
	}
	if t1 <= 0 || t1 > t2 {
		t1 = min(valid/2, t2)
	}
	return &lease{renew: now.Add(t1), rebind: now.Add(t2), until: now.Add(valid)}
}

// stageEnd returns when renewing, or else rebinding, ends.
func (l *lease) stageEnd(now time.Time) time.Time {
	if now.Before(l.rebind) {
		return l.rebind
	}
	return l.until
}

// nextRequest returns the time until the next request: after one that began at last and
// got no answer, half of what is left of the stage, but at least a minute.
func (l *lease) nextRequest(last, now time.Time) time.Duration {
	if now.Before(l.renew) {
		return l.renew.Sub(now)
	}
	left := l.stageEnd(last).Sub(now)
	return min(left, max(left/2, time.Minute))
}

// asker gets a lease if held is nil. Otherwise it extends held: with its server, or with any.
type asker func(ctx context.Context, held *lease, anyServer bool) (*lease, error)

// keep gets a lease and extends it until ctx ends. It checks at once a lease from before
// a loss of the carrier, because the cable may lead to another network now.
func (c client) keep(ctx context.Context, ask asker) {
	for first := true; ctx.Err() == nil; first = false {
		began := time.Now()
		held, err := request(ctx, ask, c.lease(), first)
		c.update(ctx, func(d *device) {
			d.leases[c.source], d.failures[c.source] = held, nil
			if held == nil {
				d.failures[c.source] = err
			}
		})
		if held == nil {
			_ = pace.Pause(ctx, time.Until(began.Add(retryInterval)))
			continue
		}
		if err != nil && ctx.Err() == nil {
			c.n.cfg.Log("network: %s: renew the DHCP lease: %v", c.d.name, err)
		}
		_ = pace.Pause(ctx, held.nextRequest(began, time.Now()))
	}
}

// request makes one exchange, and returns the lease that is valid after it, if any.
func request(ctx context.Context, ask asker, held *lease, anyServer bool) (*lease, error) {
	now := time.Now()
	if held == nil || !now.Before(held.until) {
		return ask(ctx, nil, true)
	}
	stage, cancel := context.WithDeadline(ctx, held.stageEnd(now))
	defer cancel()
	next, err := ask(stage, held, anyServer || !now.Before(held.rebind))
	if err != nil && !errors.Is(err, errRefused) {
		return held, err
	}
	return next, err
}
