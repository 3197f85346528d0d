package store

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
	"skep/store/object"
	"skep/store/tunnel"
)

// WireGuard reports whether the traffic between the swarm's nodes goes through WireGuard.
func (s *Snapshot) WireGuard() bool { return s != nil && s.Cluster() != nil && s.Cluster().WireGuard }

// GossipAddr returns the address at which a node receives gossip and the requests to renew volume leases. It is invalid
// if there is none.
func (s *Snapshot) GossipAddr(n *object.Node) netip.Addr {
	if s.WireGuard() {
		return tunnelAddr(n)
	}
	return n.SeenAddr()
}

// OverlayAddr returns the address at which a node takes the frames of overlay networks. It is invalid if
// there is none.
func (s *Snapshot) OverlayAddr(n *object.Node) netip.Addr {
	if s.WireGuard() {
		return tunnelAddr(n)
	}
	return n.DataAddr()
}

func tunnelAddr(n *object.Node) netip.Addr {
	if n.Slot == 0 {
		return netip.Addr{}
	}
	return tunnel.Address(n.Slot)
}

// EncryptFor turns WireGuard on if a node is about to get traffic at a public address, unless a user has turned it off.
// After an error the node must not be admitted at that address. node is its ID, and it is no longer away.
func (tx *Tx) EncryptFor(a netip.Addr, node string) error {
	c := tx.cluster()
	if c == nil || c.WireGuard || c.WireGuardDeclined || !tunnel.IsPublic(a) {
		return nil
	}
	if err := tx.setWireGuard(true, node); err != nil {
		return fmt.Errorf("the address %s is public, so the swarm has to turn WireGuard on, and cannot: %w. "+
			"To send unencrypted traffic instead, run 'skep swarm update --wireguard=false' on a manager", a, err)
	}
	return nil
}

// SetWireGuard turns WireGuard on or off for the whole swarm, where it then stays. It refuses if a node could not
// follow the change, and would be cut off from the others.
func (tx *Tx) SetWireGuard(on bool) error { return tx.setWireGuard(on, "") }

func (tx *Tx) setWireGuard(on bool, returned string) error {
	if tx.cluster() == nil {
		return errkind.Errorf(errdefs.ErrUnavailable, "the swarm has not been created yet")
	}
	c := object.Copy(tx.cluster())
	wasOn, wasDeclined := c.WireGuard, c.WireGuardDeclined
	c.WireGuard, c.WireGuardDeclined = on, !on
	if wasOn == on {
		if wasDeclined != c.WireGuardDeclined {
			tx.Update(c)
		}
		return nil
	}
	for n := range tx.base.Nodes.All() {
		// The node's containers run, but Skep does not, so it would stay in the old mode. Their traffic would be sent in
		// the clear, or their volume leases could no longer be renewed.
		if n.Away() && n.ID != returned {
			return errkind.Errorf(errdefs.ErrFailedPrecondition,
				"Skep is stopped or locked on %s, whose containers would be cut off: start or unlock it first", cmp.Or(n.Description.Hostname, n.ID))
		}
	}
	tx.Update(c)
	if !on {
		return nil
	}
	var unfit []string
	for n := range tx.base.Nodes.All() {
		if tx.base.BeyondMesh(n.ID) {
			unfit = append(unfit, cmp.Or(n.Description.Hostname, n.ID)+" is beyond the 1,023 nodes that the tunnel has addresses for")
		}
	}
	if len(unfit) > 0 {
		return errkind.Errorf(errdefs.ErrFailedPrecondition, "WireGuard would cut nodes off, so remove them first: %s", strings.Join(unfit[:min(len(unfit), 10)], ", "))
	}
	return nil
}
