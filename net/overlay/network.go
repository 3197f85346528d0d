// SPDX-License-Identifier: Apache-2.0

package overlay

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"

	"skep/net/link"
)

// Network is the wanted configuration of a network. It must not be changed after it
// was given to [Overlay.Set].
type Network struct {
	ID string
	// VNI and the UDP port identify the network in frames between nodes.
	VNI  uint32
	Port uint16
	// MTU is that of the containers' devices. The packets between nodes are 50 bytes
	// larger, 70 with IPv6.
	MTU int
	// Local is the node's address that VXLAN uses. If it is inside the tunnel, so is the UDP socket.
	Local   netip.Addr
	Subnets []Subnet
	// Router makes the node a host on the network; nil for most networks.
	Router *Router
	// Peers are the endpoints on other nodes. If two have the same address or MAC, the
	// later one wins.
	Peers []Peer
}

// Subnet is a subnet of the network. Only a router can have the gateway's address.
type Subnet struct {
	Prefix  netip.Prefix
	Gateway netip.Addr
}

// Router is the node as a host that forwards packets from the network.
type Router struct {
	MAC       net.HardwareAddr
	Addresses []netip.Prefix
}

// Peer is an endpoint on another node, or the router of that node. A router may have
// no addresses: then only its MAC is known.
type Peer struct {
	Addresses []netip.Addr
	MAC       net.HardwareAddr
	VTEP      netip.Addr // the node's address
}

// sameButPeers reports whether both are the same but for the peers.
func (n *Network) sameButPeers(m *Network) bool {
	return n.ID == m.ID && n.VNI == m.VNI && n.Port == m.Port && n.MTU == m.MTU && n.Local == m.Local &&
		slices.Equal(n.Subnets, m.Subnets) && n.Router.equal(m.Router)
}

func (r *Router) equal(o *Router) bool {
	if r == nil || o == nil {
		return r == o
	}
	return bytes.Equal(r.MAC, o.MAC) && slices.Equal(r.Addresses, o.Addresses)
}

// withoutPeers returns the network as a record has it.
func (n *Network) withoutPeers() *Network {
	m := *n
	m.Peers = nil
	return &m
}

// safeID matches IDs that are safe as the name of a file.
var safeID = regexp.MustCompile(`^[0-9A-Za-z][0-9A-Za-z_-]*$`)

const maxVNI = 1<<24 - 1

func (n *Network) check() error {
	switch {
	case !safeID.MatchString(n.ID):
		return fmt.Errorf("network ID %q: must consist of letters and digits", n.ID)
	case n.VNI == 0 || n.VNI > maxVNI:
		return fmt.Errorf("VNI %d: not a valid 24-bit VXLAN ID", n.VNI)
	case n.Port == 0:
		return errors.New("the port is missing")
	case !n.Local.IsValid() || n.Local.IsUnspecified():
		return errors.New("the node's own address is missing")
	case n.MTU < 68 || n.MTU > 65535:
		return fmt.Errorf("MTU %d: must be between 68 and 65535", n.MTU)
	case n.Router != nil && len(n.Router.MAC) != len(link.MAC{}):
		return fmt.Errorf("router: MAC %q: not six bytes", n.Router.MAC)
	}
	return nil
}

// check returns an error if the peer cannot be programmed. The others are programmed
// all the same.
func (p Peer) check(local netip.Addr) error {
	if len(p.MAC) != len(link.MAC{}) {
		return fmt.Errorf("peer %v: MAC %q: not six bytes", p.Addresses, p.MAC)
	}
	if !p.VTEP.IsValid() || p.VTEP.Is4() != local.Is4() {
		return fmt.Errorf("peer %v: node %s: not in the same address family as %s", p.Addresses, p.VTEP, local)
	}
	return nil
}

// duplicateVNIs returns an error for each network whose VNI and port an earlier one
// has.
func duplicateVNIs(networks []*Network) map[string]error {
	out := map[string]error{}
	type tunnel struct {
		vni  uint32
		port uint16
	}
	by := map[tunnel]string{}
	for _, n := range networks {
		t := tunnel{n.VNI, n.Port}
		if other, ok := by[t]; ok {
			out[n.ID] = fmt.Errorf("VNI %d on port %d is already used by network %s", n.VNI, n.Port, other)
			continue
		}
		by[t] = n.ID
	}
	return out
}
