// Package anonymous creates the swarm volumes for the VOLUMEs of an image that the API could not read.
//
// The image may have been pushed after the deploy, or only a worker may be able to pull it. That node then knows the paths
// before the task has written anything. It lets the task wait, and names them in the task's status. This loop creates
// their records, and has the task replaced by one that is scheduled with them.
package anonymous

import (
	"context"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/appliance/manager/replace"
	"skep/store"
	"skep/store/object"
	"skep/store/volumes"
)

// Run answers the tasks that wait, until ctx ends or the store fails.
func Run(ctx context.Context, s store.Proposer) error { return loop.Follow(ctx, s, Plan) }

// Plan is a [loop.Plan].
func Plan(_ *store.Snapshot, ch store.Changes, now time.Time) (c loop.Changes, next time.Time) {
	answered := map[string]bool{} // two tasks of a service must not create the same records
	for _, t := range changedTasks(ch) {
		targets := object.AwaitedVolumes(t.Status)
		if len(targets) > 0 && !object.Ended(t.DesiredState) && !answered[t.ServiceID] {
			answered[t.ServiceID] = true
			c.Add(answer(ch.Snapshot, t, targets, len(c.Create), now))
		}
	}
	return c, next
}

func changedTasks(ch store.Changes) (tasks []*object.Task) {
	if ch.All {
		return slices.Collect(ch.Snapshot.Tasks.All())
	}
	for _, k := range ch.Keys {
		if k.Kind != object.KindTask {
			continue
		}
		if t, ok := ch.Snapshot.Tasks.Get(k.ID); ok {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// answer returns the changes for a task that waits. It returns none if no path can have a record, and the node then starts
// the task with local volumes. created is the number of records that this plan has created so far.
func answer(s *store.Snapshot, t *object.Task, targets []string, created int, now time.Time) (c loop.Changes) {
	svc, ok := s.Services.Get(t.ServiceID)
	rev := s.Revision(t.ServiceID, t.SpecVersion)
	if !ok || rev == nil || t.IsPreDeploy() {
		return c
	}
	isKept := false
	for _, target := range object.AnonymousTargets(&rev.Spec, targets) {
		if !slices.Contains(targets, target) || !volumes.KeepsAnonymous(&svc.Spec, target) {
			continue
		}
		switch v := volumes.Named(s, object.AnonymousName(svc.Spec.Name, target)); {
		case v == nil:
			v, err := volumes.NewAnonymous(&svc.Spec, target)
			if err != nil || volumes.CheckRoom(s, created+len(c.Create)+1) != nil || isClaimed(s, v.Name) {
				continue
			}
			c.Create = append(c.Create, v)
		case v.Removing:
			continue
		case volumes.IsAnonymousOf(v, svc.Spec.Name, target): // it is newer than the task
		case isClaimed(s, v.Name):
			continue
		default: // the service, or an earlier one of its name, has had this volume before
			c.Update = append(c.Update, volumes.AsAnonymousOf(v, svc.Spec.Name, target))
		}
		isKept = true
	}
	if isKept {
		t = t.Clone().(*object.Task)
		t.DesiredState = swarm.TaskStateShutdown
		replace.Displace(t, now)
		c.Update = append(c.Update, t)
	}
	return c
}

// isClaimed reports whether a service mounts a volume by its name.
func isClaimed(s *store.Snapshot, name string) bool {
	return len(volumes.ClaimsOf(s, slices.Collect(s.Services.All()))[name]) > 0
}
