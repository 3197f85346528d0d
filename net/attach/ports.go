// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"

	"skep/net/endpoint"
	"skep/store/errkind"
)

// When a container starts, or joins or leaves a network, its record changes from old to next. This file reserves the
// host ports for next. A record's Requested has the ports that the user asked for, and its Made has those that were
// reserved. Published ports lead to one of the container's bridge devices, its publisher.

// reservePorts reserves the ports of next on IPv4. They stay the same for as long as the container has a publisher. The
// caller holds mu.
func (reg *registry) reservePorts(old, next *record) (err error) {
	n := reg.networks[next.publisher().Network]
	switch {
	case n == nil:
		return nil // no network of the container can publish ports
	case len(old.Made.Ports) > 0:
		next.Made.Ports = old.Made.Ports
		return nil
	}
	ports := slices.DeleteFunc(slices.Clone(next.Requested.Ports), endpoint.Port.AtIPv6)
	if host := n.Settings.HostBinding; host.IsValid() {
		for i := range ports {
			ports[i].HostIP = cmp.Or(ports[i].HostIP, host.String())
		}
	}
	next.Made.Ports, err = reg.ports.Take(ports)
	return err
}

// reservePorts6 does the same on IPv6, after reservePorts. A port for which the user named an IPv6 address is required,
// and a failure is an error. Other ports are optional, and are skipped if they are taken, because they still answer on
// IPv4.
func (reg *registry) reservePorts6(old, next *record) (err error) {
	required := slices.DeleteFunc(slices.Clone(next.Requested.Ports), func(p endpoint.Port) bool { return !p.AtIPv6() })
	n := reg.networks[next.publisher6().Network]
	starts := old.Requested.ID == ""
	hasIPv4 := next.publisher().Network != ""
	switch {
	case n == nil && starts && hasIPv4 && len(required) > 0:
		return errkind.Errorf(errdefs.ErrNotImplemented,
			"publish port %d at %s: the container has no IPv6 address; connect it to a bridge network that was created with --ipv6", required[0].Host, required[0].HostIP)
	case n == nil:
		return nil
	case len(old.Made.Ports6) > 0:
		next.Made.Ports6 = old.Made.Ports6
		return nil
	}
	if next.Made.Ports6, err = reg.ports.Take(required); err != nil {
		return err
	}
	if atOneAddress(n.Settings.HostBinding.String()) {
		return nil // the network binds ports to one address by default, so they must not open on all of IPv6
	}
	optional := next.Requested.Ports
	if hasIPv4 {
		optional = next.Made.Ports // so that a port which the node has chosen has the same number on both
	}
	for _, p := range optional {
		if !p.AlsoIPv6 || atOneAddress(p.HostIP) {
			continue
		}
		p.HostIP = netip.IPv6Unspecified().String()
		taken, err := reg.ports.Take([]endpoint.Port{p})
		if err != nil {
			reg.log.Warn("could not publish a port on IPv6", "container", shortID(next.Requested.ID), "err", err)
		}
		next.Made.Ports6 = append(next.Made.Ports6, taken...)
	}
	return nil
}

// atOneAddress reports whether host is a specific IP address, and not a wildcard such as 0.0.0.0.
func atOneAddress(host string) bool {
	a, err := netip.ParseAddr(host)
	return err == nil && !a.IsUnspecified()
}
