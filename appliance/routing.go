package appliance

import (
	"net/netip"
	"slices"

	"skep/admin/problems"
	"skep/appliance/membership/address"
	"skep/net/link"
)

// routing returns the machine's routes, without those to the node's own bridges.
func (n *node) routing() link.Routing {
	r, err := link.ReadRouting(n.ownsLink)
	if err != nil {
		n.logger.Warn("could not read the machine's routes", "err", err)
	}
	return r
}

func (n *node) routingFacts() problems.Routing {
	r := n.routing()
	return problems.Routing{
		Routed: r.Subnets, Bridges: n.network.Own.BridgeSubnets(),
		OnlyIPv6: r.Default6 && !r.Default4 && n.hasPublicIPv6() && len(n.network.Own.Attachments()) > 0,
	}
}

// hasPublicIPv6 is false on an isolated network, whose router may announce a default route all the same.
func (n *node) hasPublicIPv6() bool {
	public := netip.MustParsePrefix("2000::/3")
	links, _ := n.links() // without them nothing is reported
	return slices.ContainsFunc(links, func(l address.Link) bool { return slices.ContainsFunc(l.Addrs, public.Contains) })
}
