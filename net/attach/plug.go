// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"net"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"

	"skep/net/endpoint"
	"skep/net/link"
	"skep/store/errkind"
)

// plug makes the devices that next has and old has not, and sets the default routes. The
// thread is in the container's namespace.
func (a *Attach) plug(old, next *record, hairpin bool) error {
	if err := a.bridge.limitToReplies(old, next); err != nil {
		return err
	}
	for _, d := range next.devicesBeyond(old) {
		l := localOn(next.Requested, d.Network)
		if err := a.addDevice(d, l, hairpin); err != nil {
			return err
		}
		if err := link.DeviceSysctls(d.Interface, l.Sysctls); err != nil {
			return errkind.Errorf(errdefs.ErrInvalidArgument, "%w", err)
		}
	}
	if err := route(old, next); err != nil {
		return err
	}
	_ = a.bridge.plugIPv6(next) // the container starts without it, and Repair reports why
	return nil
}

func (a *Attach) addDevice(d endpoint.Device, l endpoint.Local, hairpin bool) error {
	n := a.network(d.Network)
	mac, _ := net.ParseMAC(d.MAC) // an ipvlan device has none
	addrs := slices.Clone(d.Addresses)
	for _, addr := range l.LinkLocal {
		addrs = append(addrs, netip.PrefixFrom(addr, addr.BitLen()/2)) // 169.254.0.0/16, fe80::/64
	}
	if d.Veth == "" {
		s := n.subdevice(d.Interface)
		s.MAC, s.Addresses = mac, addrs
		return a.link.AddSubdevice(s)
	}
	return a.link.AddVeth(link.NewVeth{
		Name: d.Veth, Bridge: n.bridge, Hairpin: hairpin, Isolated: n.Settings.NoICC,
		Peer: d.Interface, Address: addrs[0], More: addrs[1:], MAC: mac, MTU: n.mtu(a.bridge.MTU),
	})
}

// route sets the default routes of next where they differ from those of old. The thread is
// in the container's namespace.
func route(old, next *record) error {
	for _, family := range []func(netip.Addr) bool{netip.Addr.Is4, netip.Addr.Is6} {
		routes := func(d endpoint.Device) bool { return slices.ContainsFunc(d.Gateways, family) }
		d := next.preferred(routes)
		if d.Network == "" || d.Network == old.preferred(routes).Network {
			continue
		}
		err := link.SetDefaultRoute(d.Interface, d.Gateways[slices.IndexFunc(d.Gateways, family)])
		// The container may have set a device down. That must not keep it on another network.
		if _, had := old.Made.DeviceOn(d.Network); err != nil && !had {
			return err
		}
	}
	return nil
}

// preferred returns, of the devices that fit, the one with the highest priority, and of
// those the oldest. It is the zero value if none fits.
func (r *record) preferred(fits func(endpoint.Device) bool) (best endpoint.Device) {
	priority := func(d endpoint.Device) int { return localOn(r.Requested, d.Network).Priority }
	for _, d := range r.Made.Devices {
		if fits(d) && (best.Network == "" || priority(d) > priority(best)) {
			best = d
		}
	}
	return best
}

// publisher returns the device that published ports lead to: one on a bridge with a gateway
// of IPv4. It is the zero value if there is none.
func (r *record) publisher() endpoint.Device {
	return r.preferred(func(d endpoint.Device) bool { return d.Veth != "" && slices.ContainsFunc(d.Gateways, netip.Addr.Is4) })
}

// publisher6 is [record.publisher] for IPv6.
func (r *record) publisher6() endpoint.Device {
	return r.preferred(func(d endpoint.Device) bool { return d.Veth != "" && slices.ContainsFunc(d.Gateways, netip.Addr.Is6) })
}

// devicesBeyond returns the devices of r on networks where other has none.
func (r *record) devicesBeyond(other *record) []endpoint.Device {
	return slices.DeleteFunc(slices.Clone(r.Made.Devices), func(d endpoint.Device) bool {
		_, ok := other.Made.DeviceOn(d.Network)
		return ok
	})
}

// localOn returns the user's settings for a network, or the zero value.
func localOn(e endpoint.Endpoint, id string) endpoint.Local {
	if i := slices.IndexFunc(e.Locals, func(l endpoint.Local) bool { return l.Network == id }); i >= 0 {
		return e.Locals[i]
	}
	return endpoint.Local{}
}
