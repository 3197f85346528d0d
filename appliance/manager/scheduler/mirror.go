package scheduler

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// candidateNode is a node with what its tasks use.
type candidateNode struct {
	node     *object.Node
	format   object.Format
	lowDisk  bool
	free     Resources
	ports    map[hostPort]int
	devices  map[deviceUse]int
	total    int // tasks that are to run
	failures map[group][]time.Time
	// untrusted has, by image or repository, when the node's trust rules last refused it.
	untrusted map[string]time.Time
	// unreached is the result of [unreachedBy].
	unreached []string
}

// use adds n times what a task needs to what is used of the node.
func (c *candidateNode) use(d *demand, n int) {
	c.free.Take(&d.reserved, int64(n))
	d.devices.countOn(c, n)
	for _, p := range d.ports {
		c.ports[p] += n
	}
}

// count adds n tasks to those that are to run on the node.
func (c *candidateNode) count(d *demand, n int) {
	c.total += n
	if d.active[c] += n; n < 0 && d.active[c] == 0 {
		delete(d.active, c)
	}
}

// mirror sums up a snapshot for the scheduler, and is updated by the changes.
//
// Invariant: it depends only on the snapshot and on the assignments of the last
// plan, but for the failures and refusals, which count what this mirror has seen.
type mirror struct {
	snap     *store.Snapshot
	nodes    map[string]*candidateNode
	order    []*candidateNode // by node ID
	services map[string]*service
	// waiting are the pending tasks of snap.
	waiting map[group]map[*object.Task]struct{}
	// stuck are the groups that fit on no node. They are tried again only when a changed node,
	// or one with more free resources, fits them.
	stuck map[group]*refusal
	// changed are the nodes that may fit more tasks than at the last plan.
	changed map[string]bool
}

// service has the demands of a service's revisions, by version. They share active.
type service struct {
	demands map[uint64]*demand
	active  map[*candidateNode]int
}

func newMirror(s *store.Snapshot, now time.Time) *mirror {
	m := &mirror{
		snap:     s,
		nodes:    make(map[string]*candidateNode, s.Nodes.Len()),
		services: map[string]*service{},
		waiting:  map[group]map[*object.Task]struct{}{},
		stuck:    map[group]*refusal{},
		changed:  map[string]bool{},
	}
	for n := range s.Nodes.All() {
		m.addNode(n, len(m.order))
	}
	for t := range s.Tasks.Ordered(store.ByService) {
		m.setTask(nil, t, now)
	}
	return m
}

// follow updates the mirror with changes. Tasks are updated first: the use of a node is
// counted from the snapshot's tasks, and a deleted task needs the demand of its revision.
func (m *mirror) follow(ch store.Changes, now time.Time) {
	before, s := m.snap, ch.Snapshot
	m.snap = s
	for was, is := range ch.Tasks(before) {
		m.setTask(was, is, now)
	}
	if slices.ContainsFunc(ch.Keys, func(k store.Key) bool { return k.Kind == object.KindVolume }) {
		maps.DeleteFunc(m.stuck, func(g group, _ *refusal) bool { return m.demand(g).mounts })
	}
	for _, k := range ch.Keys {
		switch k.Kind {
		case object.KindNode:
			m.setNode(k.ID)
		case object.KindService: // its label may now allow it to start without its data
			if old, ok := before.Services.Get(k.ID); ok && len(m.stuck) > 0 && changesAnywhere(old, s) {
				maps.DeleteFunc(m.stuck, func(g group, _ *refusal) bool { return g.service == k.ID })
			}
		case object.KindStackDecisions:
			m.refreshPaths()
		case object.KindRevision:
			if old, ok := before.Revisions.Get(k.ID); ok && s.Get(k.Kind, k.ID) == nil {
				m.forget(old)
			}
		default:
		}
	}
}

func changesAnywhere(old *object.Service, s *store.Snapshot) bool {
	svc, ok := s.Services.Get(old.ID)
	return ok && svc.Spec.Labels[labelspec.Anywhere] != old.Spec.Labels[labelspec.Anywhere]
}

func (m *mirror) forget(r *object.Revision) {
	if s := m.services[r.ServiceID]; s != nil {
		if delete(s.demands, r.SpecVersion.Index); len(s.demands)+len(s.active) == 0 {
			delete(m.services, r.ServiceID)
		}
	}
}

func (m *mirror) addNode(n *object.Node, at int) {
	c := &candidateNode{node: n, format: object.FormatOf(&n.Description), free: Have(&n.Description.Resources), ports: map[hostPort]int{}}
	c.lowDisk = LowDisk(n)
	c.unreached = unreachedBy(n)
	m.nodes[n.ID], m.order = c, slices.Insert(m.order, at, c)
}

func (m *mirror) setNode(id string) {
	m.changed[id] = true
	n, exists := m.snap.Nodes.Get(id)
	if c := m.nodes[id]; c != nil && exists {
		c.free.Take(new(Have(&c.node.Description.Resources)), 1)
		c.free.Take(new(Have(&n.Description.Resources)), -1)
		c.node = n
		c.lowDisk = LowDisk(n)
		c.unreached = unreachedBy(n)
		c.format = object.FormatOf(&n.Description)
		return
	}
	accountAll := func(by int) {
		for t := range m.snap.Tasks.By(store.ByNode, id) {
			m.account(t, by)
		}
	}
	at, had := slices.BinarySearchFunc(m.order, id, func(n *candidateNode, id string) int { return strings.Compare(n.node.ID, id) })
	switch {
	case exists:
		m.addNode(n, at)
		accountAll(1)
	case had:
		accountAll(-1)
		delete(m.nodes, id)
		m.order = slices.Delete(m.order, at, at+1)
	}
}

// holds reports whether a task takes resources of its node.
func holds(t *object.Task) bool {
	return t.NodeID != "" && !object.Ended(t.Status.State) &&
		object.Rank(t.Status.State) >= object.Rank(swarm.TaskStateAssigned)
}

func wanted(t *object.Task) bool {
	return object.Rank(t.DesiredState) <= object.Rank(swarm.TaskStateRunning)
}

func groupOf(t *object.Task) group { return group{t.ServiceID, t.SpecVersion.Index} }

// setTask replaces a task. Either may be nil.
func (m *mirror) setTask(old, t *object.Task, now time.Time) {
	if old != nil {
		m.account(old, -1)
		if w := m.waiting[groupOf(old)]; w != nil {
			delete(w, old)
			if len(w) == 0 {
				delete(m.waiting, groupOf(old))
				delete(m.stuck, groupOf(old))
			}
		}
		if holds(old) && (t == nil || !holds(t) || !wanted(t)) {
			m.changed[old.NodeID] = true
		}
	}
	if t == nil {
		return
	}
	m.account(t, 1)
	if old == nil || old.Status.State != t.Status.State {
		m.noteTrust(t, now)
	}
	if t.Status.State == swarm.TaskStatePending && wanted(t) {
		g := groupOf(t)
		w := m.waiting[g]
		if w == nil {
			w = map[*object.Task]struct{}{}
			m.waiting[g] = w
		}
		w[t] = struct{}{}
		if old == nil || old.Status.State != swarm.TaskStatePending {
			delete(m.stuck, g)
		}
	}
	if failed(t) && (old == nil || !failed(old)) {
		if n, at := m.nodes[t.NodeID], time.Unix(0, t.AppliedAt); n != nil && now.Sub(at) < recent {
			if n.failures == nil {
				n.failures = map[group][]time.Time{}
			}
			g := groupOf(t)
			n.failures[g] = append(slices.DeleteFunc(n.failures[g], func(at time.Time) bool { return now.Sub(at) >= recent }), at)
			if t.RejectedForRoom() {
				// The image will not fit at the next try either, so this counts as many failures.
				n.failures[g] = append(n.failures[g], slices.Repeat([]time.Time{at}, flaky-1)...)
			}
		}
	}
}

func failed(t *object.Task) bool {
	return t.Status.State == swarm.TaskStateFailed || t.Status.State == swarm.TaskStateRejected
}

// account adds a task to the use of its node, or subtracts it.
func (m *mirror) account(t *object.Task, by int) {
	if !holds(t) {
		return
	}
	n := m.nodes[t.NodeID]
	if n == nil {
		return
	}
	d := m.demand(groupOf(t))
	n.use(d, by)
	if wanted(t) {
		n.count(d, by)
	}
}

func (m *mirror) revision(g group) *object.Revision {
	return m.snap.Revision(g.service, swarm.Version{Index: g.version})
}

func (m *mirror) demand(g group) *demand {
	s := m.services[g.service]
	if s == nil {
		s = &service{map[uint64]*demand{}, map[*candidateNode]int{}}
		m.services[g.service] = s
	}
	d := s.demands[g.version]
	if d == nil {
		rev := m.revision(g)
		d = newDemand(rev)
		m.setPaths(d, rev)
		d.active, s.demands[g.version] = s.active, d
	}
	return d
}
