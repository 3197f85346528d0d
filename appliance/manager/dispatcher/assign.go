package dispatcher

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/store"
	"skep/store/object"
)

// item identifies an object that a node can be sent.
type item struct {
	kind object.Kind
	key  string
}

// sent records what a node was sent in a session.
type sent struct {
	format object.Format // the node's level
	// tasks are the node's tasks, and items what they refer to.
	tasks map[string]sentTask
	items map[item]sentItem
	// changed are to be looked at for the next set.
	changed changedTasks
	count   uint64            // sets so far
	swarm   [sha256.Size]byte // hash of the last wire.Swarm
	nodes   uint64            // position in the nodeAddresses
	// noNodes: it was sent an empty list, which ends its gossip.
	noNodes bool
	// ipsec is the hash of the keys of encrypted networks that it was sent.
	ipsec [sha256.Size]byte
	// networks are the parts of the current set that are still to be sent. When
	// applyTimer fires, the next set is sent although the last one was not confirmed.
	networks   []*wire.Networks
	applyTimer *time.Timer
}

// sentTask is what matters to a node of one of its tasks.
type sentTask struct {
	revision *object.Revision
	desired  int16 // its rank
	// runs: it has not ended and is not to end, so it needs its secrets and configs.
	runs bool
}

// refers yields what the node needs for the task.
func (t sentTask) refers(yield func(item) bool) {
	if t.revision == nil || !yield(item{object.KindRevision, t.revision.Key()}) {
		return
	}
	if c := t.revision.Spec.ContainerSpec; c != nil && t.runs {
		for _, ref := range c.Secrets {
			if !yield(item{object.KindSecret, ref.SecretID}) {
				return
			}
		}
		for _, ref := range c.Configs {
			if !yield(item{object.KindConfig, ref.ConfigID}) {
				return
			}
		}
	}
}

type sentItem struct {
	users int // references by tasks
	// stamp differs when the object has changed in a way that matters to the node. It is 0
	// if the object was not sent.
	stamp int
}

// difference has the objects to send, and nil for those to take away.
type difference map[item]object.Object

// nextAssignments returns the next set of assignments for the node, or nil if
// nothing changed. The first set is complete. held reports whether the stop of a
// task has to wait: until then the node is told to keep it running.
func (s *sent) nextAssignments(snap *store.Snapshot, node string, held func(task string) bool, p *packer) (*wire.Assignments, error) {
	d, referred := difference{}, map[item]bool{}
	for id, t := range s.candidates(snap, node) {
		if t != nil && object.Ended(t.DesiredState) && held(id) {
			t = t.Clone().(*object.Task)
			t.DesiredState = swarm.TaskStateRunning
		}
		s.refer(s.tasks[id], -1, referred)
		s.setTask(d, snap, id, t)
		s.refer(s.tasks[id], 1, referred)
	}
	s.changed = changedTasks{}
	for i := range referred {
		s.setItem(d, snap, i)
	}
	// The scheduler gives a node nothing that it cannot decode, but a node can return to an
	// earlier version.
	maps.DeleteFunc(d, func(_ item, o object.Object) bool { return o != nil && object.Needs(o) > s.format })
	if len(d) == 0 && s.count > 0 {
		return nil, nil
	}
	items, err := d.pack(p)
	set := &wire.Assignments{Complete: s.count == 0, Items: items, ResultsIn: version(s.count + 1)}
	if s.count > 0 {
		set.AppliesTo = version(s.count)
	}
	s.count++
	return set, err
}

// candidates returns the changed tasks by ID, with nil for those that the node is not to have.
func (s *sent) candidates(snap *store.Snapshot, node string) map[string]*object.Task {
	tasks := map[string]*object.Task{}
	if s.changed.all {
		for id := range s.tasks {
			tasks[id] = nil
		}
		for t := range object.Prefetched(snap.Tasks.By(store.ByNode, node)) {
			tasks[t.ID] = t
		}
	}
	for _, id := range s.changed.ids {
		tasks[id], _ = snap.Tasks.Get(id)
	}
	for id, t := range tasks {
		if assignmentOf(t).node != node {
			tasks[id] = nil
		}
	}
	return tasks
}

func (s *sent) refer(t sentTask, by int, referred map[item]bool) {
	for i := range t.refers {
		s.items[i], referred[i] = sentItem{s.items[i].users + by, s.items[i].stamp}, true
	}
}

// setTask notes a task, or that there is none. Only its desired state changes for the node.
func (s *sent) setTask(d difference, snap *store.Snapshot, id string, t *object.Task) {
	switch was, had := s.tasks[id]; {
	case t != nil:
		is := sentTask{
			revision: snap.Revision(t.ServiceID, t.SpecVersion), desired: int16(object.Rank(t.DesiredState)),
			runs: !object.Ended(t.Status.State) && !object.Ended(t.DesiredState),
		}
		if s.tasks[id] = is; !had || was.desired != is.desired {
			d[item{object.KindTask, id}] = t
		}
	case had:
		delete(s.tasks, id)
		d[item{object.KindTask, id}] = nil
	}
}

// setItem notes an object that tasks refer to, or did.
func (s *sent) setItem(d difference, snap *store.Snapshot, i item) {
	was, o, stamp := s.items[i], snap.Get(i.kind, i.key), 1
	if was.users == 0 || o == nil {
		o, stamp = nil, 0
	} else if rev, ok := o.(*object.Revision); ok {
		o, stamp = withLogDriver(snap, rev)
	}
	if stamp != was.stamp {
		d[i] = o
	}
	if s.items[i] = (sentItem{was.users, stamp}); was.users == 0 {
		delete(s.items, i)
	}
}

func (d difference) pack(p *packer) (items []wire.Item, err error) {
	items = slices.Grow(items, len(d))
	for i, o := range d {
		packed := wire.Item{Kind: i.kind, Key: i.key}
		if o != nil {
			if packed, err = p.pack(o); err != nil {
				return nil, err
			}
		}
		items = append(items, packed)
	}
	slices.SortFunc(items, func(a, b wire.Item) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Key, b.Key)) })
	return items, nil
}

// changedTasks are the tasks of a node that may differ from what it was sent.
type changedTasks struct {
	all bool
	ids []string
}

// maxChanged bounds the IDs that wait for a node that takes no assignments.
const maxChanged = 1024

// reassign has a task's change sent to its node. The caller holds mu.
func (t *term) reassign(node, task string) {
	if s := t.sessions[node]; s != nil {
		if s.tasks.ids = append(s.tasks.ids, task); len(s.tasks.ids) > maxChanged {
			s.tasks = changedTasks{all: true}
		}
		s.queue(func(o *outbox) { o.assign = true })
	}
}

// takeTasks moves a session's changed tasks to those that its sender has.
func (t *term) takeTasks(s *session, to *changedTasks) {
	t.mu.Lock()
	defer t.mu.Unlock()
	to.all, to.ids = to.all || s.tasks.all, append(to.ids, s.tasks.ids...)
	s.tasks = changedTasks{}
}

// assignment is all that a node is concerned with of a task that changes.
type assignment struct {
	node    string
	desired swarm.TaskState
	ended   bool
}

func assignmentOf(t *object.Task) assignment {
	if t == nil || object.Rank(t.Status.State) < object.Rank(swarm.TaskStateAssigned) {
		return assignment{}
	}
	return assignment{t.NodeID, t.DesiredState, object.Ended(t.Status.State)}
}

// withLogDriver returns a revision with the swarm's default log driver, unless it has its own,
// and its stamp. A new default is for containers that are created afterwards.
func withLogDriver(snap *store.Snapshot, rev *object.Revision) (_ object.Object, stamp int) {
	d := snap.LogDriver(rev)
	if d == rev.Spec.LogDriver {
		return rev, 1
	}
	with := *rev
	with.Spec.LogDriver = d
	return &with, 2 + int(crc32.ChecksumIEEE(fmt.Appendf(nil, "%q", *d)))
}
