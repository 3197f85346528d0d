package appliance

import (
	"net/netip"

	"skep/appliance/wire"
	"skep/net/floating"
)

// Cards returns the machine's network cards, without the devices that the node has made.
func (p *netStack) Cards() (floating.Cards, error) { return floating.ListCards(p.cfg.OwnsLink) }

func (p *netStack) newHolder() *floating.Holder {
	return floating.New(floating.Config{
		Cards: p.Cards, InSwarm: p.cfg.InSwarm, HasSession: p.cfg.Membership.HasSession, Logger: p.cfg.Logger.With("part", "addresses"),
	})
}

// setAddresses passes on the floating addresses that are assigned to this node.
func (p *netStack) setAddresses(self string, all []wire.Address) {
	epochs := map[netip.Addr]uint64{}
	for _, a := range all {
		if a.Holder == self && self != "" {
			epochs[a.Address] = a.Epoch
		}
	}
	p.Floating.Set(epochs)
}
