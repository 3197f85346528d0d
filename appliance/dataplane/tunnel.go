package dataplane

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"skep/appliance/wire"
	"skep/net/wireguard"
	"skep/store/object"
)

// A swarm can send the traffic between its nodes through WireGuard, here called the tunnel. The leader sends each
// node a view of the networks, which lists every host with its key, its addresses, and its slot, a number that
// identifies the host in the tunnel. This file turns the view into the configuration of net/wireguard, and reports
// the tunnel's state in the node's health and in a check of the network.

// silentAfter is how long a peer may be silent before that is reported as a problem. By then the managers have marked
// a machine that is off as down, and two nodes that have lost their path have found another.
const silentAfter = 25 * time.Second

// tunneled reports whether the view has a node's traffic go through WireGuard.
func tunneled(v *wire.NetworkView, node string) bool { return v != nil && v.Hosts[node].Tunneled() }

// tunnel returns the configuration for net/wireguard.
func (in *input) tunnel() wireguard.State {
	if !tunneled(in.view, in.self.node) || in.view.Hosts[in.self.node].Slot == 0 {
		return wireguard.State{}
	}
	own := in.view.Hosts[in.self.node]
	s := wireguard.State{Port: dataPort(in.view), Slot: own.Slot, Key: own.Tunnel.Key}
	for _, h := range in.view.Hosts {
		if h.ID != own.ID && h.Slot > 0 {
			s.Peers = append(s.Peers, wireguard.Peer{
				Node: h.ID, Slot: h.Slot, Key: h.Tunnel.Key, Endpoints: []netip.Addr{h.Tunnel.Own, h.Tunnel.Seen}, Relays: h.Tunnel.Relays,
				Away: h.Tunnel.Away, Down: h.Down,
			})
		}
	}
	slices.SortFunc(s.Peers, func(a, b wireguard.Peer) int { return cmp.Compare(a.Slot, b.Slot) })
	return s
}

// confined adapts a network that the node keeps only because local containers still use it. The leader no longer
// updates such a network. If the swarm has turned WireGuard on since, the network's VXLAN device must release the UDP
// port that the tunnel needs. So the result has the node's address in the tunnel, and no peers.
func (in *input) confined(n *localNetwork) *localNetwork {
	own := in.view.Hosts[in.self.node]
	if !own.Tunneled() || !own.Address.IsValid() || n.overlay.Local == own.Address {
		return n
	}
	vxlan := *n.overlay
	vxlan.Local = own.Address
	vxlan.Peers = nil
	changed := *n
	changed.overlay = &vxlan
	return &changed
}

// setTunnel configures WireGuard. It must run before the overlay networks are set up: with a tunnel they need its
// network namespace, and without one they need the UDP port that it releases.
func (ap *applier) setTunnel(ctx context.Context, in *input) error {
	if ap.cfg.Tunnel == nil {
		return nil
	}
	s := in.tunnel()
	if ap.cfg.Detours != nil {
		detours := ap.cfg.Detours()
		for i, peer := range s.Peers {
			if a, ok := detours[peer.Node]; ok {
				s.Peers[i].Endpoints = slices.Insert(peer.Endpoints, 0, a)
			}
		}
	}
	return ap.cfg.Tunnel.Set(ctx, s)
}

// addTunnel adds the state of the tunnel to the node's health.
func (p *Plane) addTunnel(h *object.NetworkHealth, v *wire.NetworkView) {
	h.WireGuard = tunneled(v, p.cfg.NodeID())
	if !h.WireGuard {
		return
	}
	if err := p.cfg.Tunnel.Fault(); err != nil {
		h.Fault = cmp.Or(h.Fault, oneLine(err.Error()))
		return // the fault explains why the peers are silent, so they are not listed
	}
	for _, path := range p.cfg.Tunnel.Paths() {
		if shown := describePath(v, path); path.Silent >= silentAfter && !shown.Down {
			h.Silent = append(h.Silent, shown)
		}
	}
}

// RelayedManagers returns the paths to the managers that this node reaches only through another one.
func (p *Plane) RelayedManagers() (all []object.TunnelPath) {
	v := p.snapshot().view
	if !tunneled(v, p.cfg.NodeID()) {
		return nil
	}
	for _, path := range p.cfg.Tunnel.Paths() {
		to := v.Hosts[path.Node]
		isLiveManager := to.Tunnel.Relays && !to.Down
		if isLiveManager && path.Relayed >= silentAfter {
			all = append(all, describePath(v, path))
		}
	}
	return all
}

// checkTunnel pings the other nodes through the tunnel, if there is one.
func (p *Plane) checkTunnel(ctx context.Context, v *wire.NetworkView, c *object.NodeCheck) {
	c.WireGuard = tunneled(v, c.Node)
	if !c.WireGuard {
		return
	}
	if err := p.cfg.Tunnel.Fault(); err != nil {
		c.Faults = append(c.Faults, oneLine(err.Error()))
	}
	c.Hostname = v.Hosts[c.Node].Tunnel.Name
	for _, path := range p.cfg.Tunnel.Check(ctx) {
		c.Paths = append(c.Paths, describePath(v, path))
	}
	slices.SortStableFunc(c.Paths, func(a, b object.TunnelPath) int { return cmp.Compare(a.To, b.To) })
}

func describePath(v *wire.NetworkView, p wireguard.Path) object.TunnelPath {
	to := v.Hosts[p.Node]
	return object.TunnelPath{
		To: to.Tunnel.Name, Down: to.Down, Relay: v.Hosts[p.Relay].Tunnel.Name, Endpoint: p.Endpoint, Port: dataPort(v),
		Handshake: p.Handshake, Narrow: p.Narrow, Echo: p.Echo, LargeEcho: p.LargeEcho,
	}
}
