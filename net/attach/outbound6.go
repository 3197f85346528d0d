// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"

	"skep/net/endpoint"
	"skep/net/link"
)

// Tasks leave their machine by the default bridge, which has IPv4. On a machine with only IPv6 that leads nowhere, so
// there the bridge gets a private subnet of IPv6 too, and keeps it until the machine restarts. Connections from that
// subnet are masqueraded, and none is let in.
//
// A container's address in it is made from its IPv4 address, and is in no record. So no port is published at it, and
// the records stay readable for versions without it.

// address6 returns the address of IPv6 that goes with one of IPv4 on the bridge.
func (b *defaultBridge) address6(of netip.Addr) netip.Prefix {
	bytes := b.subnet6.Addr().As16()
	copy(bytes[12:], of.AsSlice())
	return netip.PrefixFrom(netip.AddrFrom16(bytes), b.subnet6.Bits())
}

// startIPv6 gives the default bridge IPv6 if the machine needs that.
func (df *definer) startIPv6(ctx context.Context) error {
	df.startingIPv6.Lock()
	defer df.startingIPv6.Unlock()
	if df.bridge.hasIPv6.Load() || df.onlyIPv6 == nil || !df.onlyIPv6() {
		return nil
	}
	df.defining.Lock()
	defer df.defining.Unlock()
	df.bridge.hasIPv6.Store(true)
	err := df.filter.publish(ctx) // the rules come first, so that the subnet is never open
	if err == nil {
		_, err = df.bridge.Ensure()
	}
	df.bridge.hasIPv6.Store(err == nil)
	return err
}

// plugIPv6 gives a container on the default bridge its way out by IPv6, unless it has another or is to have none. The
// thread is in the container's namespace.
func (b *defaultBridge) plugIPv6(r *record) error {
	d, ok := r.Made.DeviceOn(b.IDs[onBridge])
	unwanted := r.Requested.Internal || localOn(r.Requested, d.Network).DisablesIPv6()
	if !ok || !b.hasIPv6.Load() || unwanted || r.hasGateway(netip.Addr.Is6) {
		return nil
	}
	return link.AddIPv6(d.Interface, b.address6(d.Addresses[0].Addr()), b.address6(b.Gateway).Addr())
}

func (r *record) hasGateway(family func(netip.Addr) bool) bool {
	return slices.ContainsFunc(r.Made.Devices, func(d endpoint.Device) bool { return slices.ContainsFunc(d.Gateways, family) })
}

// repairIPv6 serves the containers that started before the machine had its routes.
func (a *Attach) repairIPv6(ctx context.Context) error {
	ids := a.endpointIDs()
	if len(ids) == 0 {
		return nil
	}
	if err := a.startIPv6(ctx); err != nil || !a.bridge.hasIPv6.Load() {
		return err
	}
	var errs []error
	for _, id := range ids {
		done, err := a.busy.Lock(ctx, id)
		if err != nil {
			return err
		}
		r := a.record(id)
		if r != nil && link.Pinned(r.Made.Namespace) {
			errs = append(errs, link.Within(r.Made.Namespace, func() error { return a.bridge.plugIPv6(r) }))
		}
		done()
	}
	return errors.Join(errs...)
}

// WithoutIPv6 returns the names of the bridge networks that have containers whose only way out is IPv4.
func (reg *registry) WithoutIPv6() []string {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	names := map[string]bool{}
	for _, r := range reg.records {
		_, onDefault := r.Made.DeviceOn(reg.bridge.IDs[onBridge])
		hasWay := onDefault && reg.bridge.hasIPv6.Load() || r.hasGateway(netip.Addr.Is6)
		if n := reg.networks[r.publisher().Network]; n != nil && !hasWay {
			names[n.Name] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}
