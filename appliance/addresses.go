package appliance

import (
	"skep/admin/machine"
	"skep/appliance/addressapi"
)

// addressRoutes returns the routes for floating addresses.
func addressRoutes(n *node) []machine.Route {
	return addressapi.Routes(n.membership, n.membership.Connect, n.logger.With("part", "addresses"))
}

// addresses returns the part that answers for this node's cards and floating addresses.
func addresses(n *node) addressapi.Node {
	section := n.file.Config().Admin
	section.Listen = n.front.Listening()
	return addressapi.Node{Cards: n.network.Cards, Troubles: n.network.Floating.Troubles, Admin: section}
}
