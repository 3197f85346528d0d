package appliance

import (
	"net/netip"
	"slices"

	"skep/admin/problems"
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
	r := problems.Routing{Routed: n.routing().Subnets, Bridges: n.network.Own.BridgeSubnets()}
	if onlyIPv6() {
		r.Offline = n.network.Own.WithoutIPv6()
	}
	return r
}

// onlyIPv6 reports whether the machine reaches the internet by nothing else. After an error it reports false.
func onlyIPv6() bool {
	if uplink, err := link.DefaultDevice(); err != nil || uplink != nil { // the usual case is decided cheaply
		return false
	}
	if r, _ := link.ReadRouting(func(string) bool { return false }); r.Default4 || !r.Default6 {
		return false
	}
	// The router of an isolated network may announce a default route all the same.
	public := netip.MustParsePrefix("2000::/3")
	assigned, _ := link.AllAssigned()
	return slices.ContainsFunc(assigned, func(a link.Assigned) bool { return public.Contains(a.Prefix.Addr()) })
}
