// Package reaper deletes old tasks, and the revisions that only they referred to.
//
// It keeps the latest tasks of each slot, running ones included: as many as the cluster's
// history limit allows or, if the restart policy limits attempts, as many as that count
// needs. It never deletes a task that may still run, the last task of a slot (which says
// why none runs), the task that decides whether an update succeeded, or a task that
// completed in the current run of a job. While a service exists, it also keeps the tasks that
// show which nodes have a slot's data (see [homes]), even of a slot that was scaled away.
//
// It also deletes networks that were removed while tasks were still on them,
// attachments of standalone containers whose node was removed, former versions of
// secrets and configs that nothing uses, and the jobs of "skep stack run" whose manager has gone.
package reaper

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/appliance/manager/replace"
	"skep/store"
	"skep/store/homes"
	"skep/store/object"
)

const defaultLimit = 5

// Run reaps until ctx ends or the store fails.
func Run(ctx context.Context, s store.Proposer) error {
	services, unused, formers, runs := New(), Networks{}, Formers{}, Runs{}
	return loop.Follow(ctx, s, func(prev *store.Snapshot, ch store.Changes, now time.Time) (loop.Changes, time.Time) {
		c, next := services(prev, ch, now)
		networks, _ := unused.Plan(prev, ch, now)
		c.Add(networks)
		versions, look := formers.Plan(prev, ch, now)
		c.Add(versions)
		abandoned, end := runs.Plan(prev, ch, now)
		c.Add(abandoned)
		return c, loop.Earliest(loop.Earliest(next, look), end)
	})
}

// New returns the plan that deletes tasks and revisions, for one term of leadership.
func New() loop.Plan {
	r := &reaper{agenda: loop.Agenda{}}
	return loop.Each(r.follow, r.plan)
}

type reaper struct {
	seen   *store.Snapshot
	agenda loop.Agenda
	// kept counts the tasks in seen that refer to each revision, except removed ones.
	kept map[revision]int
	// ran counts the removed ones that ran. They may be kept as traces of data.
	ran map[revision]int
}

type revision struct {
	service string
	version swarm.Version
}

// follow takes in changes and returns the services to decide on.
func (r *reaper) follow(_ *store.Snapshot, ch store.Changes) []string {
	if ch.All {
		r.kept, r.ran = map[revision]int{}, map[revision]int{}
		for t := range ch.Snapshot.Tasks.Ordered(store.ByService) {
			r.count(t, 1)
		}
	}
	for was, is := range ch.Tasks(r.seen) {
		r.count(is, 1)
		r.count(was, -1)
		if was == nil || is == nil || object.Over(is) || newTrace(ch.Snapshot, was, is) {
			r.agenda.AddTasks(was, is)
		}
	}
	ch.All = ch.All || swarmLimit(r.seen) != swarmLimit(ch.Snapshot)
	r.agenda.AddServices(ch)
	r.seen = ch.Snapshot
	return r.agenda.Services()
}

func (r *reaper) count(t *object.Task, by int) {
	if t == nil || (removed(t) && !homes.Ran(t)) {
		return
	}
	k, counts := revision{t.ServiceID, t.SpecVersion}, r.kept
	if removed(t) {
		counts = r.ran
	}
	if counts[k] += by; counts[k] == 0 {
		delete(counts, k)
	}
}

// newTrace reports whether a task has begun to use local volumes, so that the trace of its
// predecessor may go.
func newTrace(snap *store.Snapshot, was, is *object.Task) bool {
	return !homes.Ran(was) && homes.Ran(is) && len(homes.VolumesOf(snap, is)) > 0
}

func removed(t *object.Task) bool { return t.DesiredState == swarm.TaskStateRemove && object.Over(t) }

// plan decides which tasks and revisions of a service are deleted.
func (r *reaper) plan(snap *store.Snapshot, id string, _ time.Time) (c loop.Changes, next time.Time) {
	svc, exists := snap.Services.Get(id)
	c.Delete = surplus(snap, svc, r.agenda.Take(id).Tasks(snap, id))
	stays := exists && !svc.PendingDelete
	if stays {
		c.Delete = withoutTraces(snap, c.Delete)
	}
	for _, o := range c.Delete {
		r.agenda.AddTasks(o.(*object.Task)) // the write may fail
	}
	for rev := range snap.Revisions.By(store.ByService, id) {
		k := revision{id, rev.SpecVersion}
		traced := stays && r.ran[k] > 0 && len(homes.Volumes(&rev.Spec)) > 0
		if r.kept[k] == 0 && !traced && (!exists || rev.SpecVersion != svc.SpecVersion && rev.SpecVersion != svc.ClearedVersion()) {
			c.Delete = append(c.Delete, rev)
		}
	}
	return c, next
}

// history identifies the tasks that share a history limit: those of a slot, in one run of a job.
type history struct {
	slot store.SlotKey
	run  swarm.Version
}

func historyOf(t *object.Task) history {
	h := history{slot: store.SlotOf(t)}
	if t.JobIteration != nil {
		h.run = *t.JobIteration
	}
	return h
}

// surplus returns the tasks to delete among those of some slots. svc is nil if it was deleted.
func surplus(snap *store.Snapshot, svc *object.Service, tasks iter.Seq[*object.Task]) (out []object.Object) {
	ended := map[history][]*object.Task{}
	live := map[history]int{} // number of tasks that are not history
	for t := range tasks {
		switch slot := historyOf(t); {
		case removed(t):
			out = append(out, t)
		case object.Over(t) && !t.Completed() && object.Ended(t.DesiredState):
			ended[slot] = append(ended[slot], t)
		default:
			live[slot]++
		}
	}
	if svc == nil {
		return out
	}
	if limit := historyLimit(snap, svc); limit >= 0 {
		for slot, tasks := range ended {
			out = append(out, oldest(svc, tasks, max(0, max(1, limit)-live[slot]))...)
		}
	}
	slices.SortFunc(out, func(a, b object.Object) int { return cmp.Compare(a.Key(), b.Key()) })
	return out
}

// withoutTraces returns the tasks except those that show that a node has data of their slot.
func withoutTraces(snap *store.Snapshot, tasks []object.Object) []object.Object {
	kept := map[store.SlotKey]map[string]bool{}
	return slices.DeleteFunc(tasks, func(o object.Object) bool {
		t := o.(*object.Task)
		_, isMember := snap.Nodes.Get(t.NodeID)
		isAwaited := homes.Stays(snap, t) != "" // even if its node was removed
		if !isMember && !isAwaited || len(homes.VolumesOf(snap, t)) == 0 {
			return false
		}
		slot := store.SlotOf(t)
		if kept[slot] == nil {
			kept[slot] = homes.Kept(snap, snap.TasksIn(t.ServiceID, slot))
		}
		return kept[slot][t.ID]
	})
}

// historyLimit returns how many tasks a slot may have; negative means no limit.
func historyLimit(snap *store.Snapshot, svc *object.Service) int {
	if n := replace.MaxAttempts(svc.Spec.TaskTemplate.RestartPolicy); n > 0 {
		return int(min(n, 1<<30)) + 1
	}
	return swarmLimit(snap)
}

func swarmLimit(snap *store.Snapshot) int {
	if c := snap.Cluster(); c != nil && c.Spec.Orchestration.TaskHistoryRetentionLimit != nil {
		return int(max(-1, min(*c.Spec.Orchestration.TaskHistoryRetentionLimit, 1<<30)))
	}
	return defaultLimit
}

// oldest returns the ended tasks of a slot that exceed limit.
func oldest(svc *object.Service, tasks []*object.Task, limit int) (out []object.Object) {
	if len(tasks) <= limit {
		return nil
	}
	earlier := object.OrderOfLineage(tasks)
	slices.SortFunc(tasks, func(a, b *object.Task) int {
		return cmp.Or(earlier(a, b), a.Status.Timestamp.Compare(b.Status.Timestamp), cmp.Compare(a.ID, b.ID))
	})
	if replace.MaxAttempts(svc.Spec.TaskTemplate.RestartPolicy) > 0 {
		displacedFirst(tasks[:len(tasks)-1])
	}
	var deciding *object.Task
	if u := svc.UpdateStatus; replace.UpdateActive(u) && u.StartedAt != nil {
		deciding = replace.Deciding(tasks, *u.StartedAt)
	}
	for _, t := range tasks[:len(tasks)-limit] {
		if t != deciding {
			out = append(out, t)
		}
	}
	return out
}

// displacedFirst moves displaced tasks to the front, so that they push no attempt out of the history.
func displacedFirst(tasks []*object.Task) {
	displaced := slices.DeleteFunc(slices.Clone(tasks), func(t *object.Task) bool { return !replace.Displaced(t) })
	copy(tasks, append(displaced, slices.DeleteFunc(tasks, replace.Displaced)...))
}
