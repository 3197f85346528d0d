// SPDX-License-Identifier: Apache-2.0

package balance

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"skep/net/link"
	"skep/net/nft"
)

// Set makes the kernel balance these services and no others. Connections to a
// backend that the service no longer has are cut: a TCP client gets a reset, and
// the next UDP packet goes to another backend. With NFT the whole change is one
// transaction.
//
// Services that are not valid are left out and named by the error. The others are
// set all the same.
func (b *Balancer) Set(ctx context.Context, services []Service) error {
	next, err := validate(b.config.Where, services)
	return errors.Join(err, b.locked(ctx, "balance", func() error { return b.set(ctx, next) }))
}

func (b *Balancer) set(ctx context.Context, next []service) error {
	c := b.compare(next)
	if !c.differs {
		return nil
	}
	// If this fails half-way, the next call compares nothing and sets everything.
	first := !b.ready
	b.ready = false
	var before []link.Flow
	if mayLoseBackends := !first && !c.onlyAddsAnAddress(); b.mode == IPVS && mayLoseBackends {
		// IPVS forgets the connections of a backend as soon as that is removed.
		before, _ = c.doomed(false) // the second call reports a failure
	}
	if err := b.kernel.set(ctx, next); err != nil {
		return err
	}
	if first { // the rules may have loaded connection tracking only now
		if err := link.KeepHalfClosed(); err != nil {
			return err
		}
	}
	open, err := c.doomed(true)
	if err != nil {
		return err
	}
	if err = provokeResets(append(before, open...)); err != nil {
		b.config.Logger.WarnContext(ctx, "could not reset the connections to a removed backend; clients will notice with their next packet", "err", err)
	}
	b.current, b.ready = c.next, true
	return nil
}

// change is the difference between the current services and the next ones.
type change struct {
	differs bool
	next    map[key]service
	removed map[key]service // without backends
	// stale services may have connections to addresses that are not their backends:
	// services that lost a backend, and new ones, whose clients may have reached
	// something else at the address before.
	stale map[key]bool
	// added is the address of a new service for all ports, if there is one.
	added netip.Addr
}

// onlyAddsAnAddress reports whether a new service for all ports is the only stale one. Each container of a network gets
// such a change when a service is created. No backend has left, so it sends no resets: a client of a former
// holder of the address learns of the cut with its next packet.
func (c change) onlyAddsAnAddress() bool { return c.added.IsValid() && len(c.stale) == 1 }

func (b *Balancer) compare(next []service) change {
	c := change{differs: !b.ready, next: make(map[key]service, len(next)), removed: map[key]service{}, stale: map[key]bool{}}
	for _, s := range next {
		c.next[s.key] = s
		old, known := b.current[s.key]
		if !b.ready || !known || s.lacksBackendOf(old) {
			c.stale[s.key] = true
		}
		if isNew := b.ready && !known; isNew && s.key == (key{address: s.key.address}) {
			c.added = s.key.address
		}
		c.differs = c.differs || !known || !s.equal(old)
	}
	for k := range b.current {
		if _, ok := c.next[k]; !ok {
			c.removed[k] = service{key: k}
			c.stale[k], c.differs = true, true
		}
	}
	return c
}

// doomed returns the established TCP connections of stale services that do not lead to one of the
// service's backends. With cut it deletes the connection tracking entries of all such connections.
func (c change) doomed(cut bool) (open []link.Flow, err error) {
	if len(c.stale) == 0 {
		return nil, nil
	}
	conn, err := link.Open()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if cut && c.onlyAddsAnAddress() {
		return nil, conn.ForgetUntranslated(c.added)
	}
	err = conn.ForgetFlows(func(f link.Flow) bool {
		s, ok := c.serviceOf(f)
		astray := ok && c.stale[s.key] && !s.has(backendOf(f))
		if astray && f.Established {
			open = append(open, f)
		}
		return astray && cut
	})
	if err != nil {
		return nil, fmt.Errorf("cut connections: %w", err)
	}
	return open, nil
}

// serviceOf finds the service that a connection was made to.
func (c change) serviceOf(f link.Flow) (service, bool) {
	for _, k := range keysOf(f) {
		if s, ok := c.next[k]; ok {
			return s, true
		}
		if s, ok := c.removed[k]; ok {
			return s, true
		}
	}
	return service{}, false
}

// keysOf lists the keys that the service of a connection may have, in the order in
// which the kernel looks them up.
func keysOf(f link.Flow) []key {
	a, port := f.Destination.Addr(), f.Destination.Port()
	anyAddress := netip.IPv4Unspecified()
	if a.Is6() {
		anyAddress = netip.IPv6Unspecified()
	}
	return []key{{a, f.Protocol, port}, {a, f.Protocol, 0}, {a, 0, 0}, {anyAddress, f.Protocol, port}}
}

// backendOf returns the address and port that answer a connection.
func backendOf(f link.Flow) nft.Target {
	return nft.Target{Address: f.Answers.Addr(), Port: f.Answers.Port()}
}

// Check compares the kernel with what was last set, repairs the differences and
// returns their number. With NFT it reads the table only if a ruleset has changed.
func (b *Balancer) Check(ctx context.Context) (repaired int, err error) {
	err = b.locked(ctx, "check balancer", func() error {
		if !b.ready {
			return nil
		}
		repaired, err = b.kernel.check(ctx)
		return err
	})
	return repaired, err
}

// Inspect compares the kernel with what was last set and returns the number of
// differences. It changes nothing.
func (b *Balancer) Inspect(ctx context.Context) (differences int, err error) {
	err = b.locked(ctx, "inspect balancer", func() error {
		if !b.ready {
			return errors.New("the load balancer is not configured yet")
		}
		differences, err = b.kernel.differences()
		return err
	})
	return differences, err
}
