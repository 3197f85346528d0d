// Package reaper deletes old tasks, and the revisions that only they referred to.
//
// It keeps the latest tasks of each slot, running ones included: as many as the cluster's
// history limit allows or, if the restart policy limits attempts, as many as that count
// needs. It never deletes a task that may still run, the last task of a slot (which says
// why none runs), the task that decides whether an update succeeded, or a task that
// completed in the current run of a job.
//
// It also deletes networks that were removed while tasks were still on them, and
// attachments of standalone containers whose node was removed.
package reaper

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/appliance/manager/restart"
	"skep/appliance/manager/updater"
	"skep/store"
	"skep/store/object"
)

const defaultLimit = 5

// Run reaps until ctx ends or the store fails.
func Run(ctx context.Context, s store.Proposer) error {
	services, removed := loop.Each(loop.Services, Plan), Networks{}
	return loop.Follow(ctx, s, func(prev *store.Snapshot, ch store.Changes, now time.Time) (loop.Changes, time.Time) {
		c, next := services(prev, ch, now)
		networks, _ := removed.Plan(prev, ch, now)
		c.Add(networks)
		return c, next
	})
}

// Plan decides which tasks and revisions of a service are deleted.
func Plan(snap *store.Snapshot, id string, _ time.Time) (loop.Changes, time.Time) {
	var c loop.Changes
	svc, exists := snap.Services.Get(id)
	ended := map[loop.SlotKey][]*object.Task{}
	live := map[loop.SlotKey]int{} // number of tasks that are not history
	left := map[swarm.Version]bool{}
	for t := range snap.Tasks.By(store.ByService, id) {
		slot := loop.SlotOf(t)
		switch over := object.Over(t); {
		case over && t.DesiredState == swarm.TaskStateRemove:
			c.Delete = append(c.Delete, t)
			continue
		case over && !t.Completed() && object.Rank(t.DesiredState) > object.Rank(swarm.TaskStateRunning):
			ended[slot] = append(ended[slot], t)
		default:
			live[slot]++
		}
		left[t.SpecVersion] = true
	}
	if exists {
		if limit := historyLimit(snap, svc); limit >= 0 {
			for slot, tasks := range ended {
				least := 0
				if live[slot] == 0 {
					least = 1
				}
				c.Delete = append(c.Delete, oldest(svc, tasks, max(least, limit-live[slot]))...)
			}
		}
		slices.SortFunc(c.Delete, func(a, b object.Object) int { return cmp.Compare(a.Key(), b.Key()) })
	}
	for rev := range snap.Revisions.By(store.ByService, id) {
		if !left[rev.SpecVersion] && (!exists || rev.SpecVersion != svc.SpecVersion) {
			c.Delete = append(c.Delete, rev)
		}
	}
	return c, time.Time{}
}

// historyLimit returns how many tasks a slot may have; negative means no limit.
func historyLimit(snap *store.Snapshot, svc *object.Service) int {
	if n := restart.MaxAttempts(svc.Spec.TaskTemplate.RestartPolicy); n > 0 {
		return int(min(n, 1<<30)) + 1
	}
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
	slices.SortFunc(tasks, func(a, b *object.Task) int {
		return cmp.Or(a.CreatedAt.Compare(b.CreatedAt), a.Status.Timestamp.Compare(b.Status.Timestamp), cmp.Compare(a.ID, b.ID))
	})
	var deciding *object.Task
	if u := svc.UpdateStatus; updater.Active(u) && u.StartedAt != nil {
		deciding = updater.Deciding(tasks, *u.StartedAt)
	}
	for _, t := range tasks[:len(tasks)-limit] {
		if t != deciding {
			out = append(out, t)
		}
	}
	return out
}
