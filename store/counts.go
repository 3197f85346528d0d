package store

import (
	"maps"

	"github.com/moby/moby/api/types/swarm"
	"github.com/tidwall/btree"

	"skep/store/object"
)

// tallies are what a snapshot derives from its tasks. They are copied together with the table of tasks.
type tallies struct {
	counts     *btree.Map[string, TaskCounts] // by service
	states     map[swarm.TaskState]int
	attached   *btree.BTreeG[attached]
	containers *btree.Map[containerKey, int]
}

func newTallies() *tallies {
	return &tallies{
		counts:     new(btree.Map[string, TaskCounts]),
		states:     map[swarm.TaskState]int{},
		attached:   btree.NewBTreeGOptions(attached.less, btree.Options{NoLocks: true}),
		containers: new(btree.Map[containerKey, int]),
	}
}

func talliesOf(s *Snapshot) *tallies { return s.tallies.(*tallies) }

// TaskCounts are numbers of a service's tasks, without those of its pre-deploy command.
type TaskCounts struct {
	Running int // by their state
	Desired int // by their desired state
	Died    int // that ended without being told to, and are kept as history
}

// CountTasks returns how many tasks of a service run and are to run, without a look at them.
//
//go:noinline
func (s *Snapshot) CountTasks(service string) TaskCounts {
	c, _ := talliesOf(s).counts.Get(service)
	return c
}

// CountStates returns the number of tasks in each state, without a look at them.
//
//go:noinline
func (s *Snapshot) CountStates() map[swarm.TaskState]int { return maps.Clone(talliesOf(s).states) }

func (c *TaskCounts) add(t *object.Task, n int) {
	if t.IsPreDeploy() {
		return
	}
	if t.Status.State == swarm.TaskStateRunning {
		c.Running += n
	}
	if t.DesiredState == swarm.TaskStateRunning {
		c.Desired += n
	}
	if s := t.Status.State; s == swarm.TaskStateFailed || s == swarm.TaskStateRejected || s == swarm.TaskStateComplete {
		c.Died += n
	}
}

// writableTasks is [draft.writable] for the tasks and their counts.
func (d *draft) writableTasks() *tree {
	if !d.drafted[object.KindTask] {
		old := talliesOf(&d.Snapshot)
		d.tallies = &tallies{ // with headers of their own, as in [tree.draft]
			counts: new(*old.counts).Copy(), states: maps.Clone(old.states), attached: new(*old.attached).Copy(), containers: new(*old.containers).Copy(),
		}
	}
	return d.writable(object.KindTask)
}

// recount notes the change of a task in a snapshot that is not published. One of the two may be nil.
func (s *Snapshot) recount(was, is *object.Task) {
	s.count(is, 1)
	s.count(was, -1)
	s.indexContainer(was, is)
}

// count adds a task, unless it is nil, n times to the counts.
func (s *Snapshot) count(t *object.Task, n int) {
	if t == nil {
		return
	}
	talliesOf(s).states[t.Status.State] += n
	s.countAttached(t, n)
	c := s.CountTasks(t.ServiceID)
	if c.add(t, n); c == (TaskCounts{}) {
		talliesOf(s).counts.Delete(t.ServiceID)
	} else {
		talliesOf(s).counts.Set(t.ServiceID, c)
	}
}

// countAll fills the empty counts.
func (s *Snapshot) countAll() {
	all := map[string]*TaskCounts{}
	for id := range s.Tasks.Groups(ByService) {
		all[id] = new(TaskCounts)
	}
	containers := make([]containerKey, 0, s.Tasks.Len())
	for t := range s.Tasks.All() { // in the order in which they were allocated
		all[t.ServiceID].add(t, 1)
		talliesOf(s).states[t.Status.State]++
		s.countAttached(t, 1)
		if k, ok := containerKeyOf(t); ok {
			containers = append(containers, k)
		}
	}
	s.loadContainers(containers)
	for id, c := range all {
		talliesOf(s).counts.Set(id, *c)
	}
}
