package network

import (
	"net/netip"

	"skep/appliance/wire"
	"skep/net/floating"
)

// Cards returns the machine's network cards, without the devices that the node has made.
func (p *Network) Cards() (floating.Cards, error) { return floating.ListCards(p.machine.Links.Owns) }

func (p *Network) newHolder() *floating.Holder {
	return floating.New(floating.Config{
		Cards: p.Cards, InSwarm: p.member.InSwarm, HasSession: p.member.Membership.HasSession, Logger: p.logger.With("part", "addresses"),
	})
}

// setAddresses passes on the floating addresses that are assigned to this node.
func (p *Network) setAddresses(self string, all []wire.Address) {
	epochs := map[netip.Addr]uint64{}
	for _, a := range all {
		if a.Holder == self && self != "" {
			epochs[a.Address] = a.Epoch
		}
	}
	p.Floating.Set(epochs)
}
