package scheduler

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"skep/appliance/manager/loop"
	"skep/store"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// maxMounting is the most tasks with swarm volumes that one plan assigns.
const maxMounting = 128

// mounting collects the assignments of one plan whose tasks mount swarm volumes. They are
// written in one transaction, which fails if one of the records has changed.
type mounting struct {
	snap  *store.Snapshot
	tasks loop.Changes
	// read are the records that the assignments depend on, and settled those that get their first
	// home, by ID.
	read, settled map[string]*object.Volume
	usage         *volumes.Usage // nil until it is needed
}

// current returns a record as the plan has left it so far.
func (m *mounting) current(v *object.Volume) *object.Volume { return cmp.Or(m.settled[v.ID], v) }

// group returns the volumes that decide where a task runs: its own and, for those without a home,
// all that must have the same one.
func (m *mounting) group(uses []volumes.Use) (all []*object.Volume) {
	for _, use := range uses {
		all = append(all, m.current(use.Volume))
	}
	if slices.ContainsFunc(all, func(v *object.Volume) bool { return v.Home != "" }) {
		return all
	}
	if m.usage == nil {
		m.usage = volumes.NewUsage(m.snap)
	}
	for _, use := range uses {
		for _, v := range m.usage.Group(use.Volume)[1:] {
			all = append(all, m.current(v))
		}
	}
	return all
}

// house makes a node the home of those of a task's volumes that have none.
func (m *mounting) house(node string, uses []volumes.Use, group []*object.Volume) {
	if m.read == nil {
		m.read, m.settled = map[string]*object.Volume{}, map[string]*object.Volume{}
	}
	for _, v := range group {
		m.read[v.ID] = v
	}
	for _, use := range uses {
		if m.current(use.Volume).Home == "" {
			m.settled[use.Volume.ID] = volumes.Settle(use.Volume, node, object.OriginNew)
		}
	}
}

// give writes the volumes into a task that has just been assigned.
func (m *mounting) give(t *object.Task, uses []volumes.Use, group []*object.Volume) {
	m.house(t.NodeID, uses, group)
	// A run has a writable mount only if its user has asked to write beside the service.
	isRun := labelspec.IsRun(m.snap.Revision(t.ServiceID, t.SpecVersion).Service)
	for _, use := range uses {
		if !volumes.Mounts(t, use.Volume.ID) {
			given := volumes.ForTask(m.current(use.Volume))
			given.Shared = given.Shared || isRun && !use.Mount.ReadOnly
			t.Volumes = append(t.Volumes, given)
		}
	}
}

func (m *mounting) write(tx *store.Tx) {
	for _, id := range slices.Sorted(maps.Keys(m.read)) {
		if v := m.settled[id]; v != nil {
			tx.Update(v)
		} else {
			tx.There(m.read[id])
		}
	}
	for _, t := range m.tasks.Update {
		tx.Update(t)
	}
}

// placeWithVolumes assigns a task to the home of its swarm volumes, or lets it wait. It
// returns false if the task has no such volume.
func (s *Scheduler) placeWithVolumes(t *object.Task, d *demand, now time.Time, c *loop.Changes) bool {
	uses := volumes.UsesOf(s.mirror.snap, t)
	if len(uses) == 0 {
		return false
	}
	if i := slices.IndexFunc(uses, func(u volumes.Use) bool { return u.Volume == nil }); i >= 0 {
		s.refuse(t, groupOf(t), noRecord(uses[i].Name), now, c)
		return true
	}
	group := s.mounting.group(uses)
	n, why := s.nodeFor(t, d, group, now)
	if i := slices.IndexFunc(uses, func(u volumes.Use) bool { return volumes.Unfilled(u.Volume) }); i >= 0 && !why.waits() {
		// The files need a node to go to, and that has to be one that can run the task.
		if !slices.ContainsFunc(group, func(v *object.Volume) bool { return v.Labels[labelspec.Fill] == labelspec.FillDeclared }) {
			s.mounting.house(n.node.ID, uses, group)
		}
		why = unfilled(uses[i].Name)
	}
	if why.waits() {
		s.refuse(t, groupOf(t), why, now, c)
		if r := s.mirror.stuck[groupOf(t)]; n != nil && !slices.Contains(r.homes, n.node.ID) {
			r.homes = append(r.homes, n.node.ID)
		}
		return true
	}
	assigned := &s.mounting.tasks
	s.assign(t, n, d, msgAssigned, now, assigned)
	s.mounting.give(assigned.Update[len(assigned.Update)-1].(*object.Task), uses, group)
	return true
}

// nodeFor returns the node for a task with a group of volumes, or why it has to wait. In that
// case n is the node that it waits for, or nil.
func (s *Scheduler) nodeFor(t *object.Task, d *demand, group []*object.Volume, now time.Time) (n *candidateNode, why wait) {
	snap := s.mirror.snap
	var housed *object.Volume
	for _, v := range group {
		switch {
		case !volumes.Mountable(v):
			return s.mirror.nodes[v.Home], unmountable(snap, v)
		case v.Move != nil && slices.ContainsFunc(group, func(o *object.Volume) bool { return o.Home == "" }):
			return nil, moving(snap, v) // a volume that began here would be left behind
		case v.Home == "":
		case housed == nil:
			housed = v
		case housed.Home != v.Home:
			return nil, apart(snap, housed, v)
		}
	}
	if housed == nil {
		n, why = s.firstHome(t, d, group, now)
		if n != nil && !why.waits() && volumes.FailedDisk(n.node) != "" {
			// The task's local data or its partner is there, so it waits for that node.
			why = lasting("its volumes cannot be created on " + volumes.NodeName(snap, n.node.ID) + ", where a disk has failed")
		}
		return n, why
	}
	return s.mirror.nodes[housed.Home], s.mirror.unfitHome(t, d, housed)
}

// firstHome returns the best node for a task whose volumes have no home, or why there is none. It
// prefers the node with the slot's local volumes, then that of a partner, then those that suit the other users, too.
func (s *Scheduler) firstHome(t *object.Task, d *demand, group []*object.Volume, now time.Time) (*candidateNode, wait) {
	for i, trace := range homes.Of(s.mirror.snap, t) {
		if i == 0 && homes.Awaited(s.mirror.snap, trace) {
			if n, why := s.mirror.atHome(t, d, trace, now); n != nil || why.waits() {
				return s.mirror.nodes[trace.Task.NodeID], why
			}
		}
		if n := s.mirror.nodes[trace.Task.NodeID]; n != nil && d.check(n) == fit {
			return n, wait{}
		}
	}
	partners := s.partnersOf(t)
	if n, why := s.withPartner(t, d, partners, now); n != nil && t.NodeID == "" {
		return n, why
	}
	var why tally
	suits := s.suitsAll(d, partners)
	for _, forAll := range []bool{true, false} {
		why = tally{}
		n := s.mirror.grow(groupOf(t), d, &why, now).pick(&why, func(n *candidateNode) filter {
			if volumes.FailedDisk(n.node) != "" {
				return failedDisk
			}
			unfit := func(v *object.Volume) bool { return s.mounting.usage.Unfit(v, n.node) != "" }
			if t.NodeID != "" && t.NodeID != n.node.ID || forAll && (slices.ContainsFunc(group, unfit) || suits(n) != fit) {
				return noConstraint
			}
			return fit
		})
		if n != nil {
			return n, wait{}
		}
	}
	return nil, lasting(why.explain())
}
