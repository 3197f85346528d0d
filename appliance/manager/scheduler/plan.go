package scheduler

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/store"
	"skep/store/object"
	"skep/store/volumes"
)

const (
	msgAssigned  = "scheduler assigned task to node"
	msgConfirmed = "scheduler confirmed task can run on preassigned node"
)

// loaded is a node with its position in the order of IDs and the number of tasks that it
// had when the entry was made.
type loaded struct {
	node      *candidateNode
	total, at int
}

// Scheduler decides where tasks run. It keeps a mirror of the state, so that its work is in
// proportion to the changes.
type Scheduler struct {
	mirror *mirror
	// placed are the tasks that the last plan changed. The mirror counts them on the planned nodes
	// until the next plan.
	placed []object.Object
	// refused are the groups for which the last plan wrote a reason. That write may have
	// failed.
	refused map[group]bool
	// idlest holds the nodes by their number of tasks, for one plan. The numbers only grow
	// within a plan, so an entry may be too low but never too high.
	idlest heap[loaded]
	// reconnectBy is when the wait for the nodes ends; see awaitsNodes.
	reconnectBy time.Time
	// mounting has the assignments of one plan that depend on swarm volumes.
	mounting *mounting
	together together
}

// Plan is the scheduler's [loop.Plan].
func (s *Scheduler) Plan(_ *store.Snapshot, ch store.Changes, now time.Time) (loop.Changes, time.Time) {
	if s.mirror == nil {
		s.reconnectBy = now.Add(reconnectWait)
	}
	if ch.All || s.mirror == nil {
		s.mirror = newMirror(ch.Snapshot, now)
	} else {
		s.unplace(ch.Snapshot)
		s.mirror.follow(ch, now)
	}
	for g := range s.refused {
		delete(s.mirror.stuck, g)
	}
	s.mirror.retry()
	s.placed, s.refused = nil, map[group]bool{}
	s.idlest.items, s.mounting = nil, &mounting{snap: ch.Snapshot}
	s.together = together{assigned: map[string]string{}}
	var c loop.Changes
	if len(s.mirror.waiting) > 0 && s.awaitsNodes(now) {
		return c, s.reconnectBy
	}
	var next time.Time
	for _, g := range slices.SortedFunc(maps.Keys(s.mirror.waiting), func(a, b group) int {
		if first := s.mirror.demand(a).mounts; first != s.mirror.demand(b).mounts {
			if first {
				return -1 // others must not take the room on its nodes
			}
			return 1
		}
		return cmp.Or(cmp.Compare(a.service, b.service), cmp.Compare(a.version, b.version))
	}) {
		if ok, _ := s.mirror.due(g, now); ok {
			next = loop.Earliest(next, s.place(g, now, &c))
		}
		_, again := s.mirror.due(g, now)
		next = loop.Earliest(next, again)
	}
	s.placed = c.Update
	if tasks := s.mounting.tasks.Update; len(tasks)+len(s.mounting.settled) > 0 {
		s.placed, c.Also = slices.Concat(c.Update, tasks), append(c.Also, s.mounting.write)
	}
	return c, next
}

// unplace takes the last plan out of the mirror. What was written returns with the changes.
func (s *Scheduler) unplace(snap *store.Snapshot) {
	for _, o := range s.placed {
		planned := o.(*object.Task)
		if !holds(planned) {
			continue // it only got a reason
		}
		s.mirror.account(planned, -1)
		if t, ok := snap.Tasks.Get(planned.ID); !ok || !holds(t) || !wanted(t) {
			s.mirror.changed[planned.NodeID] = true
			delete(s.mirror.stuck, groupOf(planned))
		}
	}
}

// place assigns the pending tasks of a group to nodes, up to [loop.UnitLimit]. It returns
// when to continue if nothing changes, or zero.
func (s *Scheduler) place(g group, now time.Time, c *loop.Changes) (next time.Time) {
	delete(s.mirror.stuck, g)
	d, limit := s.mirror.demand(g), len(c.Update)+loop.UnitLimit
	tasks := bySlot(s.mirror.waiting[g])
	// The spec does not show the anonymous volumes that have a record.
	d.mounts = d.mounts || len(tasks) > 0 && len(volumes.UsesOf(s.mirror.snap, tasks[0])) > 0
	outgoing, restore := s.leaveOut(tasks)
	defer restore()
	free := tasks[:0]
	for _, t := range tasks {
		takesOver := outgoing[t] != nil && d.takesRoom()
		switch {
		case t.NodeID == "" && !d.mounts && !d.local && !takesOver && (len(tasks) > 1 || t.Replaces == ""):
			free = append(free, t)
		case len(c.Update) >= limit || d.mounts && len(s.mounting.tasks.Update) >= maxMounting:
			delete(s.mirror.stuck, g) // some of its tasks were not tried
			return now
		case takesOver:
			s.placeInstead(t, outgoing[t], d, now, c)
		case !s.placeBound(t, d, now, c):
			free = append(free, t)
		}
	}
	if len(free) == 0 {
		return next
	}
	if nodes := s.few(g, d, len(free), now); nodes != nil {
		for i, t := range free {
			s.assign(t, nodes[i], d, msgAssigned, now, c)
		}
		return next
	}
	return s.many(g, free, limit, now, c)
}

// placeBound assigns a task that its data or its slot binds to a node, or lets it wait. It returns
// false if the task may run anywhere.
func (s *Scheduler) placeBound(t *object.Task, d *demand, now time.Time, c *loop.Changes) bool {
	switch {
	case d.mounts && s.placeWithVolumes(t, d, now, c):
	case t.NodeID != "":
		s.confirm(t, d, now, c)
	default:
		return d.local && s.placeWithData(t, d, now, c) || s.placeAsBefore(t, d, now, c)
	}
	return true
}

// many assigns tasks with a look at all nodes. It stops when there are limit changes.
func (s *Scheduler) many(g group, tasks []*object.Task, limit int, now time.Time, c *loop.Changes) (next time.Time) {
	var why tally
	d := s.mirror.demand(g)
	tree := s.mirror.grow(g, d, &why, now)
	for _, t := range tasks {
		if len(c.Update) >= limit {
			return now
		}
		n := tree.pick(&why, d.checkAgain)
		if n == nil {
			s.refuse(t, g, lasting(why.explain()), now, c)
			continue
		}
		s.assign(t, n, d, msgAssigned, now, c)
	}
	return next
}

// few finds the best nodes for a few tasks without examining all nodes: the idlest ones
// that fit and run no task of the service. It returns nil if it does not find enough, or if
// preferences have to be considered.
func (s *Scheduler) few(g group, d *demand, count int, now time.Time) []*candidateNode {
	order := s.mirror.order
	if len(d.descriptors) > 0 || count > min(len(order)/4, loop.UnitLimit) {
		return nil
	}
	h := &s.idlest
	if h.items == nil {
		h.less = func(a, b *loaded) bool {
			if a.total != b.total {
				return a.total < b.total
			}
			return a.at < b.at
		}
		h.items = make([]loaded, len(order))
		for i, n := range order {
			h.items[i] = loaded{n, n.total, i}
		}
		h.init()
	}
	out, seen := make([]*candidateNode, 0, count), make([]loaded, 0, count)
	for len(out) < count && len(h.items) > 0 && len(seen) < 4*count+64 {
		top := &h.items[0]
		if top.total != top.node.total {
			top.total = top.node.total
			h.down(0)
			continue
		}
		seen = append(seen, *top)
		n := top.node
		ranksFirst := d.active[n] == 0 && !n.lowDisk && n.avoidance(g, d, now) < flaky
		if ranksFirst && d.check(n) == fit {
			out = append(out, n)
		}
		h.pop()
	}
	if len(out) < count {
		out = nil
	}
	chosen := out
	for _, l := range seen {
		if len(chosen) > 0 && chosen[0] == l.node {
			l.total, chosen = l.total+1, chosen[1:] // as it is about to be
		}
		h.push(l)
	}
	return out
}

// confirm assigns a task of a global service, or of a move, to its node, if the node is fit.
func (s *Scheduler) confirm(t *object.Task, d *demand, now time.Time, c *loop.Changes) {
	n := s.mirror.nodes[t.NodeID]
	if n == nil {
		return // the orchestrator removes it
	}
	if f := d.check(n); f != fit {
		var why tally
		why[f]++
		s.refuse(t, groupOf(t), lasting(why.explain()), now, c)
		return
	}
	s.assign(t, n, d, msgConfirmed, now, c)
}

func (s *Scheduler) assign(t *object.Task, n *candidateNode, d *demand, message string, now time.Time, c *loop.Changes) {
	next := t.Clone().(*object.Task)
	next.NodeID = n.node.ID
	next.SetStatus(swarm.TaskStatus{Timestamp: now, State: swarm.TaskStateAssigned, Message: message})
	c.Update = append(c.Update, next)
	if d.local && !t.IsPreDeploy() {
		s.together.assigned[t.ServiceID] = n.node.ID
	}
	n.use(d, 1)
	n.count(d, 1)
}
