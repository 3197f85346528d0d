package store

import (
	"maps"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// TaskCounts are numbers of a service's tasks, without those of its pre-deploy command.
type TaskCounts struct {
	Running int // by their state
	Desired int // by their desired state
	Died    int // that ended without being told to, and are kept as history
}

// CountTasks returns how many tasks of a service run and are to run, without a look at them.
func (s *Snapshot) CountTasks(service string) TaskCounts {
	c, _ := s.counts.Get(service)
	return c
}

// CountStates returns the number of tasks in each state, without a look at them.
func (s *Snapshot) CountStates() map[swarm.TaskState]int { return maps.Clone(s.states) }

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
func (d *draft) writableTasks() *Table[*object.Task] {
	if !d.drafted[object.KindTask] {
		d.counts, d.attached, d.states = d.counts.Copy(), d.attached.Copy(), maps.Clone(d.states)
		d.containers = d.containers.Copy()
		d.writable(object.KindTask)
	}
	return d.Tasks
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
	s.states[t.Status.State] += n
	s.countAttached(t, n)
	c := s.CountTasks(t.ServiceID)
	if c.add(t, n); c == (TaskCounts{}) {
		s.counts.Delete(t.ServiceID)
	} else {
		s.counts.Set(t.ServiceID, c)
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
		s.states[t.Status.State]++
		s.countAttached(t, 1)
		if k, ok := containerKeyOf(t); ok {
			containers = append(containers, k)
		}
	}
	s.loadContainers(containers)
	for id, c := range all {
		s.counts.Set(id, *c)
	}
}
