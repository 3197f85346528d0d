package dataplane

import (
	"fmt"
	"maps"
	"strconv"

	"github.com/moby/moby/api/types/network"

	"skep/appliance/wire"
	"skep/net/endpoint"
	"skep/store/object"
)

// Docker's API shows the overlay networks that a node takes part in, also on a worker, which has no copy of the
// swarm's state. This file builds those answers from the node's view: the networks, endpoints and hosts that the
// leader has sent it.

// Overlays returns the swarm's networks that this node knows, in the form of the API: the ingress
// network, and those of its containers. The name of a peer is its node's ID.
func (p *Plane) Overlays() []network.Inspect {
	d := p.current()
	attachments := p.cfg.Attach.Attachments()
	var list []network.Inspect
	for _, m := range byID(d.known()) {
		shown := network.Inspect{Network: showNetwork(m.Network), Containers: map[string]network.EndpointResource{}}
		shown.Peers = peersOf(m, d.input.view)
		for _, at := range attachments {
			if o, ok := overlayOn(at.Endpoint, m.ID); ok {
				shown.Containers[at.ID] = showEndpoint(p.cfg.ContainerName(at.ID), o)
			}
		}
		list = append(list, shown)
	}
	return list
}

// known returns the networks of the view, and those that have left it while containers still use them.
func (d *desired) known() map[string]*wire.NetworkMembers {
	if d == nil || d.input.view == nil {
		return nil
	}
	all := map[string]*wire.NetworkMembers{}
	for id, n := range d.networks {
		all[id] = n.spec
	}
	maps.Copy(all, d.input.view.Networks)
	return all
}

func showNetwork(n wire.Network) network.Network {
	shown := network.Network{
		Name: n.Name, ID: n.ID, Scope: "swarm", Driver: "overlay", EnableIPv4: true, Internal: n.Internal, Ingress: n.Ingress,
		Options: map[string]string{object.OptionVNI: strconv.Itoa(int(n.VNI))},
	}
	if n.Encrypted {
		shown.Options[object.OptionEncrypted] = ""
	}
	if n.MTU != 0 {
		shown.Options[object.OptionMTU] = strconv.Itoa(n.MTU)
	}
	if s := n.Shown; s != nil {
		shown.Created, shown.Attachable, shown.Labels = s.Created, s.Attachable, s.Labels
		maps.Copy(shown.Options, s.Options)
	}
	for _, s := range n.Subnets {
		shown.EnableIPv6 = shown.EnableIPv6 || s.Prefix.Addr().Is6()
		shown.IPAM.Config = append(shown.IPAM.Config, network.IPAMConfig{Subnet: s.Prefix, Gateway: s.Gateway})
	}
	return shown
}

func showEndpoint(name string, o endpoint.Overlay) network.EndpointResource {
	r := network.EndpointResource{
		Name: name, EndpointID: endpoint.OverlayEndpointID(o.Task, o.Network),
		MacAddress: network.HardwareAddr(endpoint.OverlayMAC(addressesOf(o.Addresses))),
	}
	for _, a := range o.Addresses {
		if a.Addr().Is4() {
			r.IPv4Address = a
		} else {
			r.IPv6Address = a
		}
	}
	return r
}

// peersOf returns the nodes that serve a network.
func peersOf(m *wire.NetworkMembers, v *wire.NetworkView) (peers []network.PeerInfo) {
	hasEndpoint := map[string]bool{}
	for _, e := range m.Endpoints {
		hasEndpoint[e.Node] = true
	}
	for _, h := range byID(v.Hosts) {
		inMesh := m.Ingress && h.Slot != 0 && !h.Down
		if (hasEndpoint[h.ID] || inMesh) && h.Shown().IsValid() {
			peers = append(peers, network.PeerInfo{Name: h.ID, IP: h.Shown()})
		}
	}
	return peers
}

// OverlayServices returns the services on a network of [Plane.Overlays] by name, with their
// running tasks on all nodes.
func (p *Plane) OverlayServices(id string) map[string]network.ServiceInfo {
	d := p.current()
	m := d.known()[id]
	if m == nil {
		return nil
	}
	tasks := map[string][]network.Task{}
	for _, e := range byID(m.Endpoints) {
		if e.State == wire.EndpointActive && len(e.Names) > 0 && len(e.Addresses) > 0 {
			tasks[e.Service] = append(tasks[e.Service], network.Task{
				Name: e.Names[0], EndpointID: endpoint.OverlayEndpointID(e.ID, id), EndpointIP: e.Addresses[0],
				Info: map[string]string{"Host IP": d.input.view.Hosts[e.Node].Shown().String()},
			})
		}
	}
	all := map[string]network.ServiceInfo{}
	for _, s := range m.Services {
		info := network.ServiceInfo{Ports: []string{}, Tasks: append([]network.Task{}, tasks[s.ID]...)}
		if len(s.VIPs) > 0 {
			info.VIP = s.VIPs[0]
		}
		for _, port := range s.Published {
			info.Ports = append(info.Ports, fmt.Sprintf("Target: %d, Publish: %d", port.Target, port.Published))
		}
		all[s.Name] = info
	}
	return all
}
