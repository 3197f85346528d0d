// SPDX-License-Identifier: Apache-2.0

// Package ipam allocates addresses and subnets: a [Pool] for a node's own network, and
// a [Book] for the networks of the swarm.
//
// It is pure: it does not use the kernel, the disk or the clock. The caller passes the
// time and what is in use. Addresses are allocated serially, so that a released one is
// reused as late as possible. While an address is in quarantine, it is reused only if
// no other is free. The package is not safe for concurrent use.
package ipam

import (
	"maps"
	"net/netip"
	"time"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
)

// Quarantine is how long a released address is not reused. By then, neighbour entries
// and connections of its former owner have ended.
const Quarantine = time.Minute

// Pool allocates the addresses of one subnet.
type Pool struct {
	subnet netip.Prefix
	// hosts can be claimed. Those from first to last are also allocated by Take.
	hosts       Span
	first, last netip.Addr
	// next is where the search for the next address starts.
	// Invariant: first <= next <= last.
	next netip.Addr
	used map[netip.Addr]bool
	// resting has the released addresses and the ends of their quarantine.
	resting map[netip.Addr]time.Time
	// swept is when ended quarantines were last removed from resting.
	swept time.Time
}

// New returns a pool of the host addresses of an IPv4 subnet. The reserved addresses,
// such as the gateway's, are never allocated.
func New(subnet netip.Prefix, reserved ...netip.Addr) (*Pool, error) {
	if !subnet.IsValid() || !subnet.Addr().Is4() || subnet.Bits() > 30 {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "subnet %s: not an IPv4 subnet of at least four addresses", subnet)
	}
	return NewWithin(subnet, netip.Prefix{}, reserved...)
}

// NewWithin returns a pool of a subnet of either family. If within is valid, Take
// allocates only its addresses.
func NewWithin(subnet, within netip.Prefix, reserved ...netip.Addr) (*Pool, error) {
	hosts, err := Hosts(subnet, netip.Prefix{})
	if err != nil {
		return nil, err
	}
	dynamic, err := Hosts(subnet, within)
	if err != nil {
		return nil, err
	}
	p := &Pool{
		subnet:  subnet.Masked(),
		hosts:   hosts,
		first:   dynamic.First,
		last:    dynamic.Last,
		used:    map[netip.Addr]bool{},
		resting: map[netip.Addr]time.Time{},
	}
	p.next = p.first
	for _, a := range reserved {
		if !hosts.Contains(a) {
			return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "address %s: not a host address in subnet %s", a, subnet)
		}
		p.used[a] = true
	}
	return p, nil
}

// Take allocates the next free address. If all free addresses are in quarantine, it
// allocates the one that was released first.
func (p *Pool) Take(now time.Time) (netip.Addr, error) {
	var oldest netip.Addr
	for a := p.next; ; {
		if !p.used[a] {
			if !p.rests(a, now) {
				return p.give(a), nil
			}
			if !oldest.IsValid() || p.resting[a].Before(p.resting[oldest]) {
				oldest = a
			}
		}
		if a = p.after(a); a == p.next {
			if oldest.IsValid() {
				return p.give(oldest), nil
			}
			return netip.Addr{}, errkind.Errorf(errdefs.ErrResourceExhausted, "subnet %s: no address is free", p.subnet)
		}
	}
}

func (p *Pool) give(a netip.Addr) netip.Addr {
	delete(p.resting, a)
	p.used[a] = true
	p.next = p.after(a)
	return a
}

// Claim allocates a given address.
func (p *Pool) Claim(a netip.Addr) error {
	switch {
	case !p.hosts.Contains(a):
		return errkind.Errorf(errdefs.ErrInvalidArgument, "address %s: not a host address in subnet %s", a, p.subnet)
	case p.used[a]:
		return errkind.Errorf(errdefs.ErrAlreadyExists, "address %s: already in use", a)
	}
	delete(p.resting, a)
	p.used[a] = true
	return nil
}

// Release frees an address, whose quarantine begins.
func (p *Pool) Release(a netip.Addr, now time.Time) {
	if !p.used[a] {
		return
	}
	delete(p.used, a)
	p.resting[a] = now.Add(Quarantine)
	if now.Sub(p.swept) > Quarantine { // in a large subnet, Take never comes by again
		maps.DeleteFunc(p.resting, func(_ netip.Addr, until time.Time) bool { return !now.Before(until) })
		p.swept = now
	}
}

// Next returns where the search for the next address starts. After a restart it is
// passed to Resume, so that addresses in quarantine are not allocated first.
func (p *Pool) Next() netip.Addr { return p.next }

// Resume continues an earlier pool of the same subnet. An address outside the subnet
// is ignored.
func (p *Pool) Resume(next netip.Addr) {
	if p.holds(next) {
		p.next = next
	}
}

func (p *Pool) holds(a netip.Addr) bool {
	return Span{p.first, p.last}.Contains(a)
}

func (p *Pool) after(a netip.Addr) netip.Addr {
	if a == p.last {
		return p.first
	}
	return a.Next()
}

func (p *Pool) rests(a netip.Addr, now time.Time) bool {
	until, ok := p.resting[a]
	if ok && !now.Before(until) {
		delete(p.resting, a)
		return false
	}
	return ok
}
