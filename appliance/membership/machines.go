package membership

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/membership/managerrole"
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
		able := n.Status.State != swarm.NodeStateDown
		recent := now.Sub(began) < reportWait || now.Sub(n.CreatedAt).Abs() < reportWait
		if !reported && able && recent {
			return true
		}
	}
	return false
}

// reports makes this node's report about its machine. On a manager it also answers those of all nodes.
type reports struct {
	node        string
	began       time.Time
	hosts       []string
	routed      func() []netip.Prefix
	addressing  *addressing
	credentials *credentials
	peers       *peers
	manager     func() (*managerrole.Role, error)
	resolve     func(node string) string
	// machines has the reports that nodes have sent to this manager.
	machines machines
}

// machine returns this node's report.
func (r *reports) machine(ctx context.Context) (m wire.Machine) {
	if r.routed != nil {
		m.Routed = r.routed()
	}
	if r.credentials.isManager() {
		m.Addresses = r.addressing.controlAddresses(ctx)
		m.Hosts = r.hosts
	}
	m.Reached = r.peers.reached()
	return limited(m)
}

// controlAddresses returns the addresses at which the control port listens, the public ones first.
func (ad *addressing) controlAddresses(ctx context.Context) []netip.AddrPort {
	at, err := ad.current(ctx)
	if err != nil || !at.Listen.Addr().IsUnspecified() {
		return nil
	}
	links, _ := ad.links() // then the call above has failed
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

// PublicAddresses returns a public IPv4 address of each manager that has reported one, by node ID.
// IPv6 is left out, because machines on a home or office network have such addresses, too.
func (m *Membership) PublicAddresses(ctx context.Context) map[string]string {
	s, h, err := m.managerSession()
	if err != nil {
		return nil
	}
	public := map[string]string{}
	for n := range h.Member.Snapshot().Managers() {
		report, _ := s.reports.machines.get(n.ID)
		if n.ID == s.node {
			report = s.reports.machine(ctx)
		}
		for _, at := range report.Addresses {
			if at.Addr().Is4() && tunnel.IsPublic(at.Addr()) {
				public[n.ID] = at.Addr().String()
				break
			}
		}
	}
	return public
}

func (r *reports) machineRoute() control.Route {
	return control.Route{For: []control.Class{control.Worker, control.Manager}, Pattern: "POST " + machinePath, Handler: control.Handle(r.takeMachine)}
}

// takeMachine stores a node's report on this manager.
func (r *reports) takeMachine(_ context.Context, from pki.Node, m *wire.Machine) (*wire.MachineReply, error) {
	h, err := r.manager()
	if err != nil {
		return nil, err
	}
	snap := h.Member.Snapshot()
	r.machines.put(snap, from.ID, *m)
	reply := &wire.MachineReply{Addresses: map[string][]string{}, Up: map[string]string{}, Nodes: snap.Nodes.Len(), Candidates: r.candidates(snap)}
	leads := h.CheckLeading() == nil // a follower's state may be old
	for n := range snap.Managers() {
		reply.Addresses[n.ID] = r.machines.addresses(n.ID)
		reachable := n.ManagerStatus != nil && n.ManagerStatus.Reachability == swarm.ReachabilityReachable
		if leads && reachable && n.Status.State == swarm.NodeStateReady {
			reply.Up[n.ID] = cmp.Or(n.Description.Hostname, n.ID)
		}
	}
	return reply, nil
}

// awaitRouted returns the subnets that any node routes.
func (r *reports) awaitRouted(ctx context.Context, snap *store.Snapshot) (all []netip.Prefix) {
	r.machines.put(snap, r.node, r.machine(ctx)) // a new swarm makes its ingress network before any report
	for r.machines.awaitsReport(snap, r.began, time.Now()) {
		if pace.Pause(ctx, minRetry) != nil {
			break
		}
	}
	for n := range snap.Nodes.All() {
		report, _ := r.machines.get(n.ID)
		all = append(all, report.Routed...)
	}
	return all
}

// Routed returns the subnets that a node routes, as it has last told this manager.
func (m *Membership) Routed(node string) []netip.Prefix {
	s := m.session.Load()
	if s == nil {
		return nil
	}
	report, _ := s.reports.machines.get(node)
	return report.Routed
}
