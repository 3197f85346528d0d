// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"

	"skep/net/ipam"
	"skep/store/errkind"
)

// setFamilies decides on IPv4 and IPv6. An IPv6 subnet turns IPv6 on unless the request
// turns it off.
func (n *LocalNetwork) setFamilies(req network.CreateRequest) error {
	has6 := slices.ContainsFunc(n.Subnets(), func(p netip.Prefix) bool { return p.Addr().Is6() })
	n.EnableIPv4 = *cmp.Or(req.EnableIPv4, n.Settings.IPv4.enable, new(true))
	n.EnableIPv6 = *cmp.Or(req.EnableIPv6, n.Settings.IPv6.enable, &has6)
	if !n.EnableIPv4 && !n.EnableIPv6 {
		return invalid("IPv4 or IPv6 must be enabled")
	}
	if mtu := n.Settings.MTU; n.EnableIPv6 && mtu != 0 && mtu < minMTU6 {
		return invalid("an MTU of %d is too small for IPv6, which needs %d", mtu, minMTU6)
	}
	return nil
}

// setSubnets checks the user's subnets, and chooses missing subnets and gateways.
func (n *LocalNetwork) setSubnets(node LocalNode) error {
	given, err := n.givenSubnets()
	if err != nil {
		return err
	}
	n.IPAM.Config = nil
	for i, f := range []struct {
		name    string
		enabled bool
		ranges  []ipam.Range
	}{{"IPv4", n.EnableIPv4, node.Ranges4}, {"IPv6", n.EnableIPv6, node.Ranges6}} {
		c := given[i]
		switch {
		case c.Subnet.IsValid() && !f.enabled:
			err = invalid("subnet %s needs %s, which is disabled for the network", c.Subnet, f.name)
		case c.Subnet.IsValid():
			err = n.checkFree(c.Subnet, node)
		case f.enabled && !n.ConfigOnly:
			c.Subnet, err = ipam.FirstFree(f.ranges, slices.Concat(node.Connected, node.Routed, Allocated(node.Networks)))
		default:
			continue
		}
		if err != nil {
			return err
		}
		c.Gateway = cmp.Or(c.Gateway, n.defaultGateway(c.Subnet))
		if _, err = NewLocalPool(c); err != nil {
			return err
		}
		n.IPAM.Config = append(n.IPAM.Config, c)
	}
	return nil
}

// defaultGateway returns the first host of a subnet. A /31 has no gateway unless the node's bridge needs
// the address, so that two containers fit.
func (n *LocalNetwork) defaultGateway(subnet netip.Prefix) netip.Addr {
	switch {
	case !ipam.PointToPoint(subnet):
		return subnet.Addr().Next()
	case n.Driver == DriverBridge && n.Settings.IPv4.OnBridge():
		return subnet.Addr()
	}
	return netip.Addr{}
}

// givenSubnets returns the user's subnets of IPv4 and of IPv6.
func (n *LocalNetwork) givenSubnets() (given [2]network.IPAMConfig, err error) {
	for _, c := range n.IPAM.Config {
		family := 0
		if c.Subnet.Addr().Is6() {
			family = 1
		}
		switch {
		case !c.Subnet.IsValid() && (c.Gateway.IsValid() || c.IPRange.IsValid() || len(c.AuxAddress) > 0):
			return given, invalid("a gateway, an IP range and auxiliary addresses need a subnet")
		case !c.Subnet.IsValid():
		case c.Subnet != c.Subnet.Masked():
			return given, invalid("invalid subnet %s: it should be %s", c.Subnet, c.Subnet.Masked())
		case c.Subnet.Addr().IsUnspecified() || c.Subnet.Addr().IsLoopback() || c.Subnet.Addr().IsMulticast():
			return given, invalid("invalid subnet %s: its addresses cannot be assigned to containers", c.Subnet)
		case given[family].Subnet.IsValid():
			return given, invalid("subnets %s and %s: a local network can have only one IPv4 and one IPv6 subnet", given[family].Subnet, c.Subnet)
		default:
			given[family] = c
		}
	}
	return given, nil
}

// checkFree refuses a subnet that is in use. Only a bridge gives the machine a route,
// so other networks may be in the machine's own subnets.
func (n *LocalNetwork) checkFree(subnet netip.Prefix, node LocalNode) error {
	const overlaps = "invalid pool request: Pool overlaps with other one on this address space: %s is in use by %s"
	if n.ConfigOnly {
		return nil
	}
	for _, other := range node.Networks {
		if i := slices.IndexFunc(other.Subnets(), subnet.Overlaps); i >= 0 && !other.ConfigOnly {
			return errkind.Errorf(errdefs.ErrPermissionDenied, overlaps, other.Subnets()[i], "network "+other.Name)
		}
	}
	if i := slices.IndexFunc(node.Connected, subnet.Overlaps); i >= 0 && n.Driver == DriverBridge {
		return errkind.Errorf(errdefs.ErrPermissionDenied, overlaps, node.Connected[i], "an interface of the machine")
	}
	return nil
}

// Allocated returns the subnets of all networks that containers can be on.
func Allocated(networks []*LocalNetwork) (list []netip.Prefix) {
	for _, n := range networks {
		if !n.ConfigOnly {
			list = append(list, n.Subnets()...)
		}
	}
	return list
}

// NewLocalPool returns the pool of a subnet's addresses for containers.
func NewLocalPool(c network.IPAMConfig) (*ipam.Pool, error) {
	reserved := slices.Collect(maps.Values(c.AuxAddress))
	if c.Gateway.IsValid() || !ipam.PointToPoint(c.Subnet) {
		reserved = append(reserved, c.Gateway)
	}
	return ipam.NewWithin(c.Subnet, c.IPRange, reserved...)
}
