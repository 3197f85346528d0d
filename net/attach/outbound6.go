// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync"

	"skep/net/endpoint"
	"skep/net/link"
)

// Tasks leave their machine by the default bridge, which has IPv4. On a machine with only IPv6 that leads nowhere, so
// there the bridge gets a private subnet of IPv6 too, and keeps it until the machine restarts. Connections from that
// subnet are masqueraded, and none is let in.
//
// A container's address in it is made from its IPv4 address, and is in no record. So no port is published at it, and
// the records stay readable for versions without it.

// outbound6 decides when the default bridge gets IPv6.
type outbound6 struct {
	// needed is [Config.OnlyIPv6].
	needed func() bool
	// starting is held while the bridge gets its subnet; locked before Attach.defining.
	starting sync.Mutex
}

// address6 returns the address of IPv6 that goes with one of IPv4 on the bridge.
func (b *defaultBridge) address6(of netip.Addr) netip.Prefix {
	bytes := b.subnet6.Addr().As16()
	copy(bytes[12:], of.AsSlice())
	return netip.PrefixFrom(netip.AddrFrom16(bytes), b.subnet6.Bits())
}

// startIPv6 gives the default bridge IPv6 if the machine needs that.
func (a *Attach) startIPv6(ctx context.Context) error {
	a.outbound6.starting.Lock()
	defer a.outbound6.starting.Unlock()
	if a.bridge.hasIPv6.Load() || a.outbound6.needed == nil || !a.outbound6.needed() {
		return nil
	}
	a.defining.Lock()
	defer a.defining.Unlock()
	a.bridge.hasIPv6.Store(true)
	err := a.publish(ctx) // the rules come first, so that the subnet is never open
	if err == nil {
		_, err = a.bridge.Ensure()
	}
	a.bridge.hasIPv6.Store(err == nil)
	return err
}

// plugIPv6 gives a container on the default bridge its way out by IPv6, unless it has another or is to have none. The
// thread is in the container's namespace.
func (a *Attach) plugIPv6(r *record) error {
	d, ok := r.Made.DeviceOn(a.bridge.IDs[onBridge])
	unwanted := r.Requested.Internal || localOn(r.Requested, d.Network).DisablesIPv6()
	if !ok || !a.bridge.hasIPv6.Load() || unwanted || r.hasGateway(netip.Addr.Is6) {
		return nil
	}
	return link.AddIPv6(d.Interface, a.bridge.address6(d.Addresses[0].Addr()), a.bridge.address6(a.bridge.Gateway).Addr())
}

func (r *record) hasGateway(family func(netip.Addr) bool) bool {
	return slices.ContainsFunc(r.Made.Devices, func(d endpoint.Device) bool { return slices.ContainsFunc(d.Gateways, family) })
}

// repairIPv6 serves the containers that started before the machine had its routes.
func (a *Attach) repairIPv6(ctx context.Context) error {
	a.mu.Lock()
	ids := slices.Collect(maps.Keys(a.records))
	a.mu.Unlock()
	if len(ids) == 0 {
		return nil
	}
	if err := a.startIPv6(ctx); err != nil || !a.bridge.hasIPv6.Load() {
		return err
	}
	var errs []error
	for _, id := range ids {
		done, err := a.lockEndpoint(ctx, id)
		if err != nil {
			return err
		}
		a.mu.Lock()
		r := a.records[id]
		a.mu.Unlock()
		if r != nil && link.Pinned(r.Made.Namespace) {
			errs = append(errs, link.Within(r.Made.Namespace, func() error { return a.plugIPv6(r) }))
		}
		done()
	}
	return errors.Join(errs...)
}

// WithoutIPv6 returns the names of the bridge networks that have containers whose only way out is IPv4.
func (a *Attach) WithoutIPv6() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	names := map[string]bool{}
	for _, r := range a.records {
		_, onDefault := r.Made.DeviceOn(a.bridge.IDs[onBridge])
		hasWay := onDefault && a.bridge.hasIPv6.Load() || r.hasGateway(netip.Addr.Is6)
		if n := a.networks[r.publisher().Network]; n != nil && !hasWay {
			names[n.Name] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}
