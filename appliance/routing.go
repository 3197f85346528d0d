package appliance

import (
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
	r := n.routing()
	return problems.Routing{
		Routed: r.Subnets, Bridges: n.network.Own.BridgeSubnets(),
		OnlyIPv6: r.Default6 && !r.Default4 && len(n.network.Own.Attachments()) > 0,
	}
}
