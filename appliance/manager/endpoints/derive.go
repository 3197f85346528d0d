package endpoints

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// stops reports whether a task is to be stopped. A task of a job, whose desired state
// is complete, is not.
func stops(t *object.Task) bool {
	return object.Rank(t.DesiredState) >= object.Rank(swarm.TaskStateShutdown)
}

// state returns the state of a task's endpoints, empty if it has none.
func state(t *object.Task, down bool) wire.EndpointState {
	switch {
	case t.NodeID == "" || object.Rank(t.Status.State) < object.Rank(swarm.TaskStateAssigned) || object.Ended(t.Status.State):
		return ""
	case stops(t) || down || t.Leaving:
		return wire.EndpointDraining
	case t.Status.State == swarm.TaskStateRunning:
		return wire.EndpointActive
	default:
		return wire.EndpointPrepared
	}
}

// down reports whether a node is down or removed, so that no connections are to be
// sent to it.
func down(snap *store.Snapshot, node string) bool {
	n, ok := snap.Nodes.Get(node)
	return !ok || n.Status.State == swarm.NodeStateDown
}

// taskEndpoints returns a task's endpoints, one for each of its networks. unserved is set if its
// service has no running task.
func taskEndpoints(snap *store.Snapshot, t *object.Task, unserved bool) (out []wire.Endpoint) {
	if len(t.Networks) == 0 {
		return nil
	}
	s := state(t, down(snap, t.NodeID))
	if s == "" {
		return nil
	}
	rev, service := snap.Revision(t.ServiceID, t.SpecVersion), ""
	if rev != nil {
		service = rev.Service.Name
	}
	names := taskNames(snap, t, rev)
	standsIn := unserved && waitsForPorts(t)
	for _, n := range t.Networks {
		e := wire.Endpoint{
			Network: n.ID, ID: t.ID, Service: t.ServiceID, Node: t.NodeID, State: s,
			Addresses: addresses(n.Addresses), Names: ownNames(names, service, n.Aliases), Aliases: n.Aliases,
		}
		if waitsForPrivatePorts(t, rev) {
			e.Names = slices.Concat(e.Names, peerNames(service, n.Aliases))
		}
		if t.IsPreDeploy() { // like a container without a name, it gets none of the service's traffic
			e.Service, e.Names = "", nil
		}
		early := standsIn || namedFromStart(t, rev)
		if isIngress(snap, n.ID) {
			e.Ports = append(meshPorts(t.Ports), routedPorts(rev)...)
			early = standsIn && mayServeSome(t, rev)
			if s == wire.EndpointActive && givesErrors(t) && !unserved && !needsTrafficToRecover(snap, t) {
				e.State = wire.EndpointPrepared
			}
		}
		if s == wire.EndpointPrepared && early {
			e.State = wire.EndpointActive
		}
		out = append(out, e)
	}
	return out
}

// namedFromStart reports whether its neighbours are to reach a task that is not healthy yet: the
// members of a cluster become so only when they have found each other. rev may be nil.
func namedFromStart(t *object.Task, rev *object.Revision) bool {
	return t.Status.State == swarm.TaskStateStarting && rev != nil && labelspec.ReportsHealth(rev.Service.Labels)
}

// standaloneEndpoints returns the endpoint of a standalone container, none before it has
// addresses.
func standaloneEndpoints(snap *store.Snapshot, g *object.StandaloneAttachment) []wire.Endpoint {
	if len(g.Network.Addresses) == 0 || g.NodeID == "" {
		return nil
	}
	s := wire.EndpointActive
	if down(snap, g.NodeID) {
		s = wire.EndpointDraining
	}
	names := shortID(g.ContainerID)
	if g.Name != "" {
		names = append(names, g.Name)
	}
	return []wire.Endpoint{{
		Network: g.Network.ID, ID: g.ID, Node: g.NodeID, State: s,
		Addresses: addresses(g.Network.Addresses), Names: names, Aliases: g.Network.Aliases,
	}}
}

// taskNames returns the DNS names of a task's container: service.slot.task, or
// service.node.task for a global service, its short ID, and the host name of its spec.
func taskNames(snap *store.Snapshot, t *object.Task, rev *object.Revision) (names []string) {
	if rev == nil {
		return containerID(t)
	}
	scope := object.NewScope(t, rev, nodeInfo(snap, t.NodeID))
	names = append([]string{scope.Task.Name}, containerID(t)...)
	if c := rev.Spec.ContainerSpec; c != nil && c.Hostname != "" && holdsHostname(snap, t) {
		// A template that managers do not expand, or a name that cannot be looked up,
		// is known to the container alone.
		if host, err := scope.ExpandFields(c.Hostname); err == nil && resolvable(host) {
			names = append(names, host)
		}
	}
	return names
}

// holdsHostname reports whether a task's host name resolves to it. A name such as db-{{.Task.Slot}} passes from one task
// of a slot to the next, and peers must reach the one that runs: not a successor that has to wait, and not a predecessor
// on a lost node, which the swarm remembers for a day.
func holdsHostname(snap *store.Snapshot, t *object.Task) bool {
	isLost := stops(t) && down(snap, t.NodeID)
	return t.DesiredState != swarm.TaskStateReady && !isLost
}

func containerID(t *object.Task) []string {
	if c := t.Status.ContainerStatus; c != nil {
		return shortID(c.ContainerID)
	}
	return nil
}

// nodeInfo returns the fields of a node that templates may use.
func nodeInfo(snap *store.Snapshot, id string) object.NodeInfo {
	n, ok := snap.Nodes.Get(id)
	if !ok {
		return object.NodeInfo{ID: id}
	}
	return object.NodeInfo{ID: id, Hostname: n.Description.Hostname, Platform: n.Description.Platform}
}

// resolvable reports whether a name can be looked up by DNS.
func resolvable(name string) bool {
	return name != "" && len(name) <= 253 && !strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' })
}

// ownNames returns the names of a task without those of its service, which resolve to
// the service.
func ownNames(names []string, service string, aliases []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return strings.EqualFold(name, service) ||
			slices.ContainsFunc(aliases, func(a string) bool { return strings.EqualFold(name, a) })
	})
}

// shortID returns the short form of a container ID. The ID comes from a node, so it is
// left out if it is malformed.
func shortID(container string) []string {
	const short = 12
	if len(container) < short || strings.Trim(container[:short], "0123456789abcdef") != "" {
		return nil
	}
	return []string{container[:short]}
}

func addresses(in []netip.Prefix) []netip.Addr {
	out := make([]netip.Addr, len(in))
	for i, p := range in {
		out[i] = p.Addr()
	}
	return out
}

// meshPorts returns the ports that are published in the routing mesh.
func meshPorts(ports []swarm.PortConfig) (out []wire.MeshPort) {
	index := 0
	for _, p := range ports {
		if !object.InMesh(p) {
			continue
		}
		m := wire.MeshPort{Protocol: p.Protocol, Published: uint16(p.PublishedPort), Target: uint16(p.TargetPort), Index: index}
		index++
		if m.Published != 0 && uint32(m.Published) == p.PublishedPort && uint32(m.Target) == p.TargetPort {
			out = append(out, m)
		}
	}
	return out
}

// routedPorts returns the ports that only the proxy reaches. Their index has no wire port, so the mesh
// leads nothing to them. rev may be nil.
func routedPorts(rev *object.Revision) (out []wire.MeshPort) {
	if rev == nil {
		return nil
	}
	for _, port := range rev.Routed {
		out = append(out, wire.MeshPort{Protocol: network.TCP, Target: port, Index: labelspec.KeptPorts})
	}
	return out
}

func isIngress(snap *store.Snapshot, network string) bool {
	n, ok := snap.Networks.Get(network)
	return ok && n.Spec.Ingress
}

// withShown returns the item of a network with what workers show of it. A network must work
// whatever its labels are, so an item that would be too large stays as it is.
func withShown(item wire.NetworkItem, n *object.Network) wire.NetworkItem {
	network := *item.Network
	network.Shown = &wire.NetworkShown{Created: n.CreatedAt, Attachable: n.Spec.Attachable, Labels: n.Spec.Labels, Options: n.DriverState.Options}
	if shown, err := (wire.NetworkItem{Network: &network}).Encoded(); err == nil {
		return shown
	}
	return item
}

// networkOf returns a network in the form that nodes are sent.
func networkOf(snap *store.Snapshot, n *object.Network) wire.Network {
	out := wire.Network{
		ID: n.ID, Name: n.Spec.Name, VNI: n.VNI,
		Internal: n.Spec.Internal, Ingress: n.Spec.Ingress,
		Encrypted: n.Encrypted() && !snap.WireGuard(), // the tunnel encrypts all networks
	}
	if text, ok := n.Option(object.OptionMTU); ok {
		out.MTU, _ = strconv.Atoi(text) // the API has checked it
	}
	if n.IPAMOptions != nil {
		for _, c := range n.IPAMOptions.Configs {
			out.Subnets = append(out.Subnets, wire.Subnet{Prefix: c.Subnet, Gateway: c.Gateway})
		}
	}
	return out
}

// serviceOn returns a service's fact on a network. A deleted service whose tasks still
// run has only its name.
func serviceOn(snap *store.Snapshot, id, network string) wire.NetworkService {
	out := wire.NetworkService{Network: network, ID: id}
	svc, ok := snap.Services.Get(id)
	if !ok {
		for rev := range snap.Revisions.By(store.ByService, id) {
			out.Name = rev.Service.Name
		}
		return out
	}
	out.Name = svc.Spec.Name
	for _, v := range svc.Endpoint.VirtualIPs {
		if v.NetworkID == network {
			out.VIPs = append(out.VIPs, v.Addr.Addr())
		}
	}
	if isIngress(snap, network) {
		out.Published = openPorts(snap, svc)
		out.Source = object.Source(svc.Spec.Labels)
	}
	return out
}

// networksOf returns the existing networks that a service is on by its spec and virtual
// IPs; ingress are the networks of the routing mesh.
func networksOf(snap *store.Snapshot, svc *object.Service, ingress map[string]bool) map[string]bool {
	on := map[string]bool{}
	add := func(id string) {
		if _, ok := snap.Networks.Get(id); ok {
			on[id] = true
		}
	}
	for _, v := range svc.Endpoint.VirtualIPs {
		add(v.NetworkID)
	}
	for _, n := range svc.Spec.TaskTemplate.Networks {
		add(n.Target)
	}
	if len(meshPorts(svc.Endpoint.Ports)) > 0 {
		for id := range ingress {
			add(id)
		}
	}
	return on
}

// hostOf returns a node in the form that other nodes are sent.
func hostOf(snap *store.Snapshot, n *object.Node) wire.Host {
	h := wire.Host{ID: n.ID, Address: snap.OverlayAddr(n), Slot: n.Slot, Down: n.Status.State == swarm.NodeStateDown}
	if snap.WireGuard() {
		h.Tunnel = wire.TunnelEnd{
			Name: cmp.Or(n.Description.Hostname, n.ID), Key: n.TunnelKey, Own: n.DataAddr(), Seen: n.SeenAddr(),
			Relays: n.Spec.Role == swarm.NodeRoleManager, Away: n.Away(),
		}
	}
	return h
}
