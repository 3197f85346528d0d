// Package homes finds the nodes that have the local data of a replicated service's slots, so that a replacement task
// can be scheduled on the node where its data is.
//
// Managers have no list of local volumes, but they do have the tasks of each slot. A task that ran with a named local
// volume or a writable bind mount shows that its node has data; such a task is called a trace. The scheduler places new
// tasks by these traces, the task reaper does not delete them, and 'skep status' reports data that a slot has left
// behind. When a service is removed, its traces become marks on their nodes.
//
// In this package, "volume" means either the name of a local volume or the path of a bind-mounted directory.
package homes

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	swarmvolumes "skep/store/volumes"
)

// VolumesOf is [Volumes] for a task, without swarm volumes. It is empty
// unless the task's service is replicated.
func VolumesOf(s *store.Snapshot, t *object.Task) []string {
	if t.Slot <= 0 || t.JobIteration != nil {
		return nil
	}
	rev := s.Revision(t.ServiceID, t.SpecVersion)
	if rev == nil {
		return nil
	}
	volumes := Volumes(&rev.Spec)
	if svc, ok := s.Services.Get(t.ServiceID); ok && len(volumes) > 0 {
		volumes = followed(svc, &rev.Spec)
	}
	return slices.DeleteFunc(volumes, func(v string) bool { return ofSwarm(s, Trace{t, v}) })
}

// ofSwarm reports whether the volume of a trace is one of the swarm, or was so for its task. The
// record of such a volume says where its data is.
func ofSwarm(s *store.Snapshot, tr Trace) bool {
	if s.Volumes.Len() == 0 && len(tr.Task.Volumes) == 0 {
		return false
	}
	name := Name(s, tr)
	return swarmvolumes.Named(s, name) != nil || slices.ContainsFunc(tr.Task.Volumes, func(v object.TaskVolume) bool { return v.Name == name })
}

// Ran reports whether a task's process was started. One that ends at once is never seen
// running.
func Ran(t *object.Task) bool {
	c := t.Status.ContainerStatus
	stateSaysSo := t.Status.State == swarm.TaskStateRunning || t.Status.State == swarm.TaskStateComplete
	hasExitCode := c != nil && c.ExitCode > 0
	return t.RunningSince != 0 || stateSaysSo || hasExitCode
}

// active reports whether a task is on a node, and is to run there.
func active(t *object.Task) bool {
	return !object.Ended(t.DesiredState) && !object.Ended(t.Status.State) &&
		object.Rank(t.Status.State) >= object.Rank(swarm.TaskStateAssigned)
}

// Trace is the last task of a slot that used a volume on a node.
type Trace struct {
	Task   *object.Task
	Volume string
}

// Traces returns the traces among the tasks of one slot, the latest first.
func Traces(s *store.Snapshot, slot iter.Seq[*object.Task]) []Trace { return traces(s, slot, Ran) }

func traces(s *store.Snapshot, slot iter.Seq[*object.Task], counts func(*object.Task) bool) (out []Trace) {
	for _, t := range latestFirst(slot, counts) {
		for _, v := range VolumesOf(s, t) {
			if !slices.ContainsFunc(out, func(o Trace) bool { return o.Volume == v && o.Task.NodeID == t.NodeID }) {
				out = append(out, Trace{t, v})
			}
		}
	}
	return out
}

// latestFirst returns the tasks of a slot that had a node and count.
func latestFirst(slot iter.Seq[*object.Task], counts func(*object.Task) bool) []*object.Task {
	tasks := slices.Collect(slot)
	earlier := object.OrderOfLineage(tasks)
	tasks = slices.DeleteFunc(tasks, func(t *object.Task) bool { return t.NodeID == "" || !counts(t) })
	slices.SortFunc(tasks, func(a, b *object.Task) int {
		switch {
		case active(a) == active(b):
			return cmp.Or(earlier(b, a), cmp.Compare(b.RunningSince, a.RunningSince), cmp.Compare(b.ID, a.ID))
		case active(a):
			return -1
		default:
			return 1
		}
	})
	return tasks
}

// before returns the last task of a slot that used the volume of a trace on another node, home,
// before the trace's task ran. It is nil if there is none.
func before(s *store.Snapshot, slot iter.Seq[*object.Task], tr Trace, home string) *object.Task {
	tasks := latestFirst(slot, Ran)
	at := slices.Index(tasks, tr.Task)
	if at < 0 || tr.Task.NodeID == home {
		return nil
	}
	for _, t := range tasks[at+1:] {
		if t.NodeID == home && slices.Contains(VolumesOf(s, t), tr.Volume) {
			return t
		}
	}
	return nil
}

// Kept returns the IDs of the tasks of one slot that must outlast its history: the traces, and
// those which show that the slot has returned to its data after a time on another node.
func Kept(s *store.Snapshot, slot iter.Seq[*object.Task]) map[string]bool {
	kept, home := map[string]bool{}, map[string]string{}
	for _, tr := range Traces(s, slot) {
		kept[tr.Task.ID] = true
		if home[tr.Volume] == "" {
			home[tr.Volume] = tr.Task.NodeID
		} else if t := before(s, slot, tr, home[tr.Volume]); t != nil {
			kept[t.ID] = true
		}
	}
	return kept
}

// Of returns the traces that a task without a node should follow, the best first: the latest,
// but last those that a user has given up. The first is the task's home. A task of the slot
// that is about to start counts, too.
func Of(s *store.Snapshot, t *object.Task) []Trace {
	volumes := VolumesOf(s, t)
	svc, ok := s.Services.Get(t.ServiceID)
	if len(volumes) == 0 || !ok {
		return nil
	}
	var kept, last []Trace
	own := traces(s, s.TasksIn(t.ServiceID, store.SlotOf(t)), func(o *object.Task) bool { return Ran(o) || active(o) })
	for _, tr := range withMarks(s, svc, t.Slot, volumes, own) {
		switch {
		case !slices.Contains(volumes, tr.Volume):
		case givenUp(s, svc, tr):
			last = append(last, tr)
		default:
			kept = append(kept, tr)
		}
	}
	if len(kept)+len(last) == 0 {
		return marks(s, svc, t.Slot, volumes, true) // the service may have had another name
	}
	return append(kept, last...)
}

// Inherited reports whether a trace is the mark of a removed service with another name.
func Inherited(s *store.Snapshot, tr Trace) bool {
	svc, ok := s.Services.Get(tr.Task.ServiceID)
	return ok && strings.HasPrefix(tr.Task.ID, labelspec.HomePrefix) && tr.Task.ID != markKey(svc.Spec.Name, tr.Task.Slot)
}

// givenUp reports whether a user has said that a trace's volume is not needed.
func givenUp(s *store.Snapshot, svc *object.Service, tr Trace) bool {
	n, ok := s.Nodes.Get(tr.Task.NodeID)
	return ok && n.Spec.Labels[object.LeftBehindLabel(&svc.Service, tr.Task.Slot)] == tr.Task.ID
}

// Restarting reports whether a node is in maintenance, and so is expected back.
func Restarting(n *object.Node) bool {
	_, ok := n.Spec.Labels[labelspec.Maintenance]
	return ok
}
