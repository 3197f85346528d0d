package netsetup

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
)

// grace is how long after its carrier a device with an address of one family waits for a
// lease of the other. Some DHCP servers probe an address for 3 s before they offer it.
const grace = 4 * time.Second

// carrierTimeout is how long a card may take to find its carrier.
const carrierTimeout = 10 * time.Second

// source is a protocol by which a device learns its settings. Earlier sources have the
// preferred name servers.
type source int

const (
	dhcp4          source = iota
	dhcp6                 // with an address
	dhcp6Stateless        // without one
	advertisements
	sources // their number
)

// device is a card, bond or VLAN. Network.mu guards it.
type device struct {
	name  string
	index int
	spec  spec

	// What passes have changed in the kernel, so that later ones can undo it.
	addresses map[netip.Prefix]time.Time // with the end of the lease, or zero
	routes    map[route]bool
	ownMTU    int  // the MTU before it was changed, or 0
	bonded    bool // it was added to a bond

	// What the last pass saw.
	carrier bool
	since   time.Time    // when carrier last changed
	usable  []netip.Addr // its addresses that have passed duplicate detection

	clients  [sources]context.CancelFunc // nil if none runs
	leases   [sources]*lease
	failures [sources]error // why there is no lease
	// managed and other are the flags by which a router has advertised DHCPv6. They are
	// never cleared, because two routers may disagree.
	managed, other bool
}

func newDevice(link netlink.Link) *device {
	return &device{name: link.Attrs().Name, index: link.Attrs().Index, addresses: map[netip.Prefix]time.Time{}, routes: map[route]bool{}}
}

// uses reports whether the settings call for a source.
func (d *device) uses(s source) bool {
	automatic := d.spec.master == "" && (d.spec.DHCP || d.spec.DHCP6 || len(d.spec.Addresses) == 0)
	switch s {
	case dhcp4:
		return d.spec.DHCP
	case dhcp6:
		return d.spec.DHCP6 || automatic && d.managed
	case dhcp6Stateless:
		return automatic && d.other && !d.uses(dhcp6)
	default:
		return automatic
	}
}

// needsClient reports whether the client of a source should run. Those for IPv6 send from
// the link-local address.
func (d *device) needsClient(s source) bool {
	linkLocal := slices.ContainsFunc(d.usable, func(a netip.Addr) bool { return a.Is6() && a.IsLinkLocalUnicast() })
	return d.uses(s) && d.carrier && (s == dhcp4 || linkLocal)
}

// held returns the leases, the preferred one first.
func (d *device) held() []*lease {
	return slices.DeleteFunc(slices.Clone(d.leases[:]), func(l *lease) bool { return l == nil })
}

// dropLeases drops those that have ended or are no longer wanted.
func (d *device) dropLeases(now time.Time) {
	for s := range sources {
		if l := d.leases[s]; l != nil && (!d.uses(s) || !now.Before(l.until)) {
			d.leases[s] = nil
		}
	}
}

func (d *device) hasGlobal6() bool {
	return slices.ContainsFunc(d.usable, func(a netip.Addr) bool { return a.Is6() && a.IsGlobalUnicast() })
}

func (d *device) addressed() bool {
	return len(d.addresses) > 0 || d.hasGlobal6()
}

// waiting reports whether a lease is missing that the start of the node should wait for.
func (d *device) waiting(now time.Time) bool {
	if !d.carrier && !d.spec.named {
		return false
	}
	missing := d.spec.DHCP && d.leases[dhcp4] == nil || d.spec.DHCP6 && d.leases[dhcp6] == nil
	late := d.carrier && now.Sub(d.since) >= grace
	return missing && (!late || !d.addressed())
}

// problem says why the device lacks a lease that it needs, or is of no use to its bond.
func (d *device) problem(now time.Time) error {
	unplugged := !d.carrier && now.Sub(d.since) >= carrierTimeout
	switch {
	case unplugged && d.spec.master != "":
		return fmt.Errorf("no carrier, so %s runs without this interface: check the cable", d.spec.master)
	case unplugged && d.waiting(now):
		return errors.New("no carrier: check the cable")
	case d.failures[dhcp4] != nil && (d.spec.named || !d.hasGlobal6()):
		return fmt.Errorf("DHCP: %w", d.failures[dhcp4])
	case d.failures[dhcp6] != nil && d.spec.DHCP6:
		return fmt.Errorf("DHCPv6: %w", d.failures[dhcp6])
	}
	return nil
}

// nextChange returns the time until a lease or a wait ends.
func (d *device) nextChange(now time.Time) time.Duration {
	next := idleInterval
	for _, wait := range []time.Duration{grace, carrierTimeout} {
		if left := d.since.Add(wait).Sub(now); left > 0 {
			next = min(next, left)
		}
	}
	for _, l := range d.held() {
		next = min(next, l.until.Sub(now))
	}
	return next
}
