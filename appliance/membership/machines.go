package membership

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/pki"
	"skep/store"
	"skep/store/object"
	"skep/store/pace"
	"skep/store/tunnel"
)

const (
	machinePath = "/machine"
	// machineFormat is the format level of the first version that reports its machine.
	machineFormat object.Format = 6
	// maxAddresses and maxRouted limit a report.
	maxAddresses = 6
	maxRouted    = 256
	// reportWait is how long after a manager's start, or a node's joining, new networks wait for the node's report.
	reportWait = 10 * time.Second
)

// machines has the last report of each node. Nodes report to every manager, so a new leader has them all.
type machines struct {
	mu      sync.Mutex
	reports map[string]wire.Machine // guarded by mu; by node ID
	reached []string                // guarded by mu; see noteReached
}

func (b *machines) put(snap *store.Snapshot, node string, m wire.Machine) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.reports == nil {
		b.reports = map[string]wire.Machine{}
	}
	if len(b.reports) > snap.Nodes.Len() {
		maps.DeleteFunc(b.reports, func(id string, _ wire.Machine) bool { return snap.Get(object.KindNode, id) == nil })
	}
	b.reports[node] = limited(m)
	b.noteReached(b.reports[node].Reached)
}

func limited(m wire.Machine) wire.Machine {
	return wire.Machine{
		Addresses: firstOf(m.Addresses, maxAddresses),
		Routed:    firstOf(m.Routed, maxRouted),
		Hosts:     firstOf(m.Hosts, maxCandidates),
		Reached:   firstOf(m.Reached, maxCandidates),
	}
}

func (b *machines) get(node string) (wire.Machine, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	m, ok := b.reports[node]
	return m, ok
}

func (b *machines) addresses(node string) (all []string) {
	m, _ := b.get(node)
	for _, a := range m.Addresses {
		all = append(all, a.String())
	}
	return all
}

// awaitsReport reports whether a node's first report is about to reach a manager that has run since began.
func (b *machines) awaitsReport(snap *store.Snapshot, began, now time.Time) bool {
	for n := range snap.Nodes.All() {
		_, reported := b.get(n.ID)
		able := n.Status.State != swarm.NodeStateDown && object.FormatOf(&n.Description) >= machineFormat
		recent := now.Sub(began) < reportWait || now.Sub(n.CreatedAt).Abs() < reportWait
		if !reported && able && recent {
			return true
		}
	}
	return false
}

// machine returns this node's report.
func (s *clusterSession) machine(ctx context.Context) (m wire.Machine) {
	if s.cfg.Routed != nil {
		m.Routed = s.cfg.Routed()
	}
	if s.isManager() {
		m.Addresses = s.controlAddresses(ctx)
		m.Hosts = s.cfg.Hosts
	}
	m.Reached = s.peers.reached()
	return limited(m)
}

// controlAddresses returns the addresses at which the control port listens, the public ones first.
func (s *clusterSession) controlAddresses(ctx context.Context) []netip.AddrPort {
	at, err := s.chooser().Current(ctx, s.cfg.Keys.State())
	if err != nil || !at.Listen.Addr().IsUnspecified() {
		return nil
	}
	links, _ := s.cfg.Links() // then the call above has failed
	var public, private []netip.AddrPort
	for _, l := range links {
		for _, a := range l.Addrs {
			if tunnel.IsPublic(a) {
				public = append(public, netip.AddrPortFrom(a, at.Listen.Port()))
			} else if a.IsGlobalUnicast() {
				private = append(private, netip.AddrPortFrom(a, at.Listen.Port()))
			}
		}
	}
	return append(public, private...)
}

func (s *clusterSession) machineRoute() control.Route {
	return control.Route{For: []control.Class{control.Worker, control.Manager}, Pattern: "POST " + machinePath, Handler: control.Handle(s.takeMachine)}
}

// takeMachine stores a node's report on this manager.
func (s *clusterSession) takeMachine(_ context.Context, from pki.Node, m *wire.Machine) (*wire.MachineReply, error) {
	snap, err := s.Replica()
	if err != nil {
		return nil, err
	}
	s.machines.put(snap, from.ID, *m)
	reply := &wire.MachineReply{Addresses: map[string][]string{}, Up: map[string]string{}, Nodes: snap.Nodes.Len(), Candidates: s.candidates(snap)}
	leads := s.Leading() == nil // a follower's state may be old
	for n := range snap.Managers() {
		reply.Addresses[n.ID] = s.machines.addresses(n.ID)
		reachable := n.ManagerStatus != nil && n.ManagerStatus.Reachability == swarm.ReachabilityReachable
		if leads && reachable && n.Status.State == swarm.NodeStateReady {
			reply.Up[n.ID] = cmp.Or(n.Description.Hostname, n.ID)
		}
	}
	return reply, nil
}

// awaitRouted returns the subnets that any node routes.
func (s *clusterSession) awaitRouted(ctx context.Context, snap *store.Snapshot) (all []netip.Prefix) {
	s.machines.put(snap, s.node, s.machine(ctx)) // a new swarm makes its ingress network before any report
	for s.machines.awaitsReport(snap, s.began, time.Now()) {
		if pace.Pause(ctx, minRetry) != nil {
			break
		}
	}
	for n := range snap.Nodes.All() {
		all = append(all, s.Routed(n.ID)...)
	}
	return all
}

// Routed returns the subnets that a node routes, as it has last told this manager.
func (m *Membership) Routed(node string) []netip.Prefix {
	s := m.session.Load()
	if s == nil {
		return nil
	}
	report, _ := s.machines.get(node)
	return report.Routed
}
