package dataplane

import (
	"maps"
	"slices"

	"skep/appliance/wire"
	"skep/net/balance"
	"skep/net/dns"
	"skep/net/ingress"
	"skep/net/overlay"
)

// input is everything that a plan is made from. It is not changed once it is used.
type input struct {
	self thisNode
	// view is the managers' view of all networks; nil if the node is in no swarm.
	view *wire.NetworkView
	// suspected are the nodes that gossip suspects to be dead.
	suspected map[string]bool
	// leaving are endpoints of this node that are in a lower state than the managers
	// say, by task.
	leaving map[string]backendState
	// attached are the networks that containers of this node use or wait for.
	attached map[string]bool
	// ipsec are the keys of encrypted networks, nil until they have come. protected is
	// set if the kernel encrypts with them. If it is not, the plan has only the
	// encrypted networks that exist already.
	ipsec     *wire.IPsecKeys
	protected bool
	existing  map[string]bool
}

// thisNode describes this node.
type thisNode struct {
	node string
	mtu  int // of the device that the data path's address is on
	// noESP is why the kernel cannot encrypt; empty if it can.
	noESP string
}

// desired is a plan: what this node is to have of the swarm's networks. A plan and
// what it points to are not changed. Two plans share the pointers to what is the same
// in both, so that comparing pointers finds the differences.
type desired struct {
	input    input
	networks map[string]*localNetwork // by ID
	// mesh is nil if this node publishes no ports of the swarm. Run fills in the
	// namespace.
	mesh *ingress.State
	// meshID is the ID of the ingress network, empty if there is no mesh.
	meshID string
}

// localNetwork is the configuration of one network of the swarm on this node.
type localNetwork struct {
	spec    *wire.NetworkMembers
	overlay *overlay.Network
	// services are the virtual addresses that containers on the network can use.
	services []balance.Service
	// names is nil for the ingress network, whose endpoints have no names.
	names *dns.Network
	// published are the ports of the routing mesh, for the ingress network.
	published []ingress.Published
}

// plan makes a plan from in. It uses the last plan only to share what is the same.
func plan(last *desired, in input) *desired {
	d := &desired{input: in, networks: map[string]*localNetwork{}}
	if in.view == nil {
		return d
	}
	retained := in.retained(last)
	for _, old := range retained {
		d.networks[old.spec.ID] = old
	}
	for id, m := range in.view.Networks {
		if !in.needs(m) || retained[in.vxlanID(m)] != nil {
			continue
		}
		if old := last.network(id); old != nil && old.spec == m && last.input.sameContext(in) && !last.input.leavingDiffers(in, m) &&
			(!m.Ingress || maps.EqualFunc(last.input.bound(), in.bound(), slices.Equal)) {
			d.networks[id] = old
			continue
		}
		d.networks[id] = in.network(m)
	}
	d.planMesh(last)
	return d
}

// retained returns the networks that this node keeps only because containers still use
// them. A new network with the same VXLAN ID has to wait until the old one is removed.
func (in *input) retained(last *desired) map[vxlanID]*localNetwork {
	kept := map[vxlanID]*localNetwork{}
	for id := range in.attached {
		m := in.view.Networks[id]
		if old := last.network(id); old != nil && (m == nil || !in.needs(m)) {
			kept[vxlanIDOf(old)] = in.confined(old)
		}
	}
	return kept
}

func (d *desired) network(id string) *localNetwork {
	if d == nil {
		return nil
	}
	return d.networks[id]
}

// vxlanID identifies a network in VXLAN frames between nodes.
type vxlanID struct {
	vni  uint32
	port uint16
}

func vxlanIDOf(n *localNetwork) vxlanID { return vxlanID{n.overlay.VNI, n.overlay.Port} }

// vxlanID returns the VXLAN ID that a network is to have.
func (in *input) vxlanID(m *wire.NetworkMembers) vxlanID {
	n := vxlanID{m.VNI, dataPort(in.view)}
	if m.Encrypted {
		n.port++
	}
	return n
}

// ownerOfVNI returns another network of this node with the VXLAN ID of m, or nil.
func (d *desired) ownerOfVNI(m *wire.NetworkMembers) *localNetwork {
	for id, n := range d.networks {
		if id != m.ID && vxlanIDOf(n) == d.input.vxlanID(m) {
			return n
		}
	}
	return nil
}

// vxlanIDs returns the VXLAN IDs of all networks.
func (d *desired) vxlanIDs() map[vxlanID]bool {
	all := make(map[vxlanID]bool, len(d.networks))
	for _, n := range d.networks {
		all[vxlanIDOf(n)] = true
	}
	return all
}

// version returns the version of the view that the plan was made from.
func (d *desired) version() uint64 {
	if d == nil || d.input.view == nil {
		return 0
	}
	return d.input.view.Version
}

// overlays returns the configurations for net/overlay, in the order of the networks'
// IDs.
func (d *desired) overlays() []*overlay.Network {
	if d == nil {
		return nil
	}
	list := make([]*overlay.Network, 0, len(d.networks))
	for _, id := range slices.Sorted(maps.Keys(d.networks)) {
		list = append(list, d.networks[id].overlay)
	}
	return list
}

// names returns the configuration for net/dns.
func (d *desired) names() dns.State {
	s := dns.State{Version: d.version(), Networks: map[string]*dns.Network{}, Stacks: d.input.stacks()}
	for id, n := range d.networks {
		if n.names != nil {
			s.Networks[id] = n.names
		}
	}
	return s
}

// needs reports whether the node is to have a network. The ingress network is made on
// demand, and an encrypted network only if its traffic is encrypted.
func (in *input) needs(m *wire.NetworkMembers) bool {
	switch {
	case !in.view.Hosts[in.self.node].Address.IsValid():
		return false
	case m.Encrypted && (in.self.noESP != "" || !in.protected && !in.existing[m.ID]):
		return false
	case m.Ingress:
		return in.attached[m.ID] || publishes(m) || len(in.bound()) > 0 || in.proxies()
	}
	return true
}

func publishes(m *wire.NetworkMembers) bool {
	for _, s := range m.Services {
		if len(s.Published) > 0 {
			return true
		}
	}
	return false
}

// sameContext reports whether both inputs are the same but for the networks.
func (in *input) sameContext(o input) bool {
	return in.view != nil && in.self == o.self && in.view.Port == o.view.Port && maps.Equal(in.suspected, o.suspected) &&
		(in.view == o.view || maps.Equal(in.view.Hosts, o.view.Hosts))
}

func (in *input) network(m *wire.NetworkMembers) *localNetwork {
	by := in.endpointsByService(m)
	n := &localNetwork{spec: m, overlay: in.overlay(m)}
	if m.Ingress {
		n.published = published(m, by, in.bound())
		return n
	}
	n.services = services(m, by)
	n.names = names(m, by)
	return n
}

// slots returns the slots of all nodes in the routing mesh.
func slots(hosts map[string]wire.Host) []int {
	var list []int
	for _, h := range hosts {
		if h.Slot > 0 {
			list = append(list, h.Slot)
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// byID returns the values in the order of their keys, which are IDs.
func byID[V any](m map[string]V) []V {
	list := make([]V, 0, len(m))
	for _, id := range slices.Sorted(maps.Keys(m)) {
		list = append(list, m[id])
	}
	return list
}
