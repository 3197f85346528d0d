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
	// placed are the tasks of the last plan. The mirror counts them on the planned nodes
	// until the store has the result.
	placed []string
	// refused are the groups for which the last plan wrote a reason. That write may have
	// failed.
	refused map[group]bool
	// idlest holds the nodes by their number of tasks, for one plan. The numbers only grow
	// within a plan, so an entry may be too low but never too high.
	idlest heap[loaded]
	// reconnectBy is when the wait for the nodes ends; see awaitsNodes.
	reconnectBy time.Time
}

// Plan is the scheduler's [loop.Plan].
func (s *Scheduler) Plan(_ *store.Snapshot, ch store.Changes, now time.Time) (loop.Changes, time.Time) {
	if s.mirror == nil {
		s.reconnectBy = now.Add(reconnectWait)
	}
	if ch.All || s.mirror == nil {
		s.mirror = newMirror(ch.Snapshot, now)
	} else {
		for _, id := range s.placed {
			t, _ := ch.Snapshot.Tasks.Get(id)
			s.mirror.setTask(ch.Snapshot, id, t, now)
		}
		s.mirror.follow(ch.Snapshot, ch.Keys, now)
	}
	for g := range s.refused {
		delete(s.mirror.stuck, g)
	}
	s.mirror.retry(ch.Snapshot)
	s.placed, s.refused = s.placed[:0], map[group]bool{}
	s.idlest.items = nil
	var c loop.Changes
	if len(s.mirror.waiting) > 0 && s.awaitsNodes(now) {
		return c, s.reconnectBy
	}
	var next time.Time
	for _, g := range slices.SortedFunc(maps.Keys(s.mirror.waiting), func(a, b group) int {
		return cmp.Or(cmp.Compare(a.service, b.service), cmp.Compare(a.version, b.version))
	}) {
		if ok, _ := s.mirror.due(g, now); ok {
			next = loop.Earliest(next, s.place(ch.Snapshot, g, now, &c))
		}
		_, again := s.mirror.due(g, now)
		next = loop.Earliest(next, again)
	}
	return c, next
}

// place assigns the pending tasks of a group to nodes, up to [loop.UnitLimit]. It returns
// when to continue if nothing changes, or zero.
func (s *Scheduler) place(snap *store.Snapshot, g group, now time.Time, c *loop.Changes) (next time.Time) {
	delete(s.mirror.stuck, g)
	d, limit := s.mirror.demand(snap, g), len(c.Update)+loop.UnitLimit
	tasks := slices.SortedFunc(maps.Values(s.mirror.waiting[g]), compareTasks)
	free := tasks[:0]
	for _, t := range tasks {
		switch {
		case t.NodeID == "":
			free = append(free, t)
		case len(c.Update) >= limit:
			return now
		default:
			s.confirm(snap, t, d, now, c)
		}
	}
	if len(free) == 0 {
		return next
	}
	if nodes := s.few(g, d, len(free), now); nodes != nil {
		for i, t := range free {
			s.assign(snap, t, nodes[i].node.ID, msgAssigned, now, c)
		}
		return next
	}
	return s.many(snap, g, free, limit, now, c)
}

// many assigns tasks with a look at all nodes. It stops when there are limit changes.
func (s *Scheduler) many(snap *store.Snapshot, g group, tasks []*object.Task, limit int, now time.Time, c *loop.Changes) (next time.Time) {
	var why tally
	d := s.mirror.demand(snap, g)
	tree := s.mirror.grow(g, d, &why, now)
	dynamic := d.changes()
	for _, t := range tasks {
		if len(c.Update) >= limit {
			return now
		}
		n := tree.pick(&why, func(n *candidateNode) filter {
			if dynamic {
				return d.check(n, g)
			}
			return fit
		})
		if n == nil {
			s.refuse(t, g, why.explain(), now, c)
			continue
		}
		s.assign(snap, t, n.node.ID, msgAssigned, now, c)
	}
	return next
}

// few finds the best nodes for a few tasks without examining all nodes: the idlest ones
// that fit and run no task of the service. It returns nil if it does not find enough, or if
// preferences have to be considered.
func (s *Scheduler) few(g group, d *demand, count int, now time.Time) []*candidateNode {
	order := s.mirror.order
	if len(d.descriptors) > 0 || count > len(order)/8 {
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
	var out []*candidateNode
	var seen []loaded
	for len(out) < count && len(h.items) > 0 && len(seen) < 4*count+64 {
		top := &h.items[0]
		if top.total != top.node.total {
			top.total = top.node.total
			h.down(0)
			continue
		}
		seen = append(seen, *top)
		if n := top.node; n.active[g.service] == 0 && d.check(n, g) == fit && n.failed(g, now) < flaky {
			out = append(out, n)
		}
		h.pop()
	}
	for _, l := range seen {
		h.push(l)
	}
	if len(out) < count {
		return nil
	}
	return out
}

// confirm assigns a task of a global service to its node, if the node is fit.
func (s *Scheduler) confirm(snap *store.Snapshot, t *object.Task, d *demand, now time.Time, c *loop.Changes) {
	n := s.mirror.nodes[t.NodeID]
	if n == nil {
		return // the orchestrator removes it
	}
	if f := d.check(n, groupOf(t)); f != fit {
		var why tally
		why[f]++
		s.refuse(t, groupOf(t), why.explain(), now, c)
		return
	}
	s.assign(snap, t, t.NodeID, msgConfirmed, now, c)
}

func (s *Scheduler) assign(snap *store.Snapshot, t *object.Task, node, message string, now time.Time, c *loop.Changes) {
	next := t.Clone().(*object.Task)
	next.NodeID = node
	next.Status = swarm.TaskStatus{Timestamp: now, State: swarm.TaskStateAssigned, Message: message}
	c.Update = append(c.Update, next)
	s.mirror.setTask(snap, t.ID, next, now)
	s.placed = append(s.placed, t.ID)
}
