package orchestrator

import (
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/appliance/manager/replace"
	"skep/store"
	"skep/store/object"
	"skep/store/volumes"
)

// displace stops the tasks that may no longer use their volumes. A task that has completed
// is left to the restart policy. svc is nil if the service is gone.
func (r *round) displace(svc *object.Service) {
	if r.snap.Volumes.Len() == 0 {
		return
	}
	for _, s := range r.slots {
		for _, a := range s.attempts {
			if !a.wanted() || a.Status.State == swarm.TaskStateComplete {
				continue
			}
			if volumes.MustStop(r.snap, a.Task) || volumes.BlocksFill(r.snap, svc, a.Task) {
				r.desire(a, swarm.TaskStateShutdown)
				replace.Displace(a.Task, r.now)
			}
		}
	}
}

// stuckAfter is how long after its grace period a task on a failed disk is waited for.
const stuckAfter = 15 * time.Second

// withoutStuck returns the predecessors of a task without those that may never end: a process that waits for
// a disk cannot be killed. Such a task is left behind only if its volume has got another home, so
// it never shares data with its successor.
func (r *round) withoutStuck(s *slot, successor *attempt, before []*object.Task) []*object.Task {
	return slices.DeleteFunc(before, func(t *object.Task) bool {
		killed := slices.ContainsFunc(t.Volumes, func(tv object.TaskVolume) bool {
			v, ok := r.snap.Volumes.Get(tv.ID)
			return ok && volumes.Fenced(v, t)
		})
		if killed && !object.Over(t) {
			return true
		}
		if object.Over(t) || !volumes.LeftOnFailedDisk(r.snap, t) {
			return false
		}
		grace := 10 * time.Second // Docker's default
		if rev := r.snap.Revision(t.ServiceID, t.SpecVersion); rev != nil && rev.Spec.ContainerSpec != nil && rev.Spec.ContainerSpec.StopGracePeriod != nil {
			grace = *rev.Spec.ContainerSpec.StopGracePeriod
		}
		made := successor.CreatedAt
		if successor.created {
			made = r.now
		}
		limit := made.Add(grace + stuckAfter)
		if limit.After(r.now) {
			s.dueAt(limit)
		}
		return !limit.After(r.now)
	})
}

// volumePerSlot reports whether one of the slots has a swarm volume to itself.
func (r *round) volumePerSlot(slots []*slot) bool {
	if !hasMount(r.svc, volumes.BySlot) {
		return false
	}
	return slices.ContainsFunc(slots, func(s *slot) bool {
		return slices.ContainsFunc(volumes.UsesIn(r.snap, r.svc, s.Number), func(u volumes.Use) bool { return volumes.BySlot(u.Mount) })
	})
}

func hasMount(svc *object.Service, match func(*mount.Mount) bool) bool {
	c := svc.Spec.TaskTemplate.ContainerSpec
	return c != nil && slices.ContainsFunc(c.Mounts, func(m mount.Mount) bool { return match(&m) })
}

// standing is what of a volume matters to the tasks that have a node.
type standing struct {
	name, home string
	epoch      uint64
	halted     bool
	failed     bool
}

func standingOf(s *store.Snapshot, id string) standing {
	v, ok := s.Volumes.Get(id)
	if !ok {
		return standing{}
	}
	return standing{name: v.Name, home: v.Home, epoch: v.Epoch, halted: volumes.Halted(v), failed: v.Error != ""}
}

// concernedByVolumes adds the slots whose tasks may mount a volume that has changed for them.
func concernedByVolumes(agenda loop.Agenda, before *store.Snapshot, ch store.Changes) {
	homes, adopted := map[string]bool{}, map[string]bool{}
	for _, k := range ch.Keys {
		if k.Kind != object.KindVolume {
			continue
		}
		was, is := standingOf(before, k.ID), standingOf(ch.Snapshot, k.ID)
		if was == is {
			continue
		}
		homes[was.home], homes[is.home] = true, true
		if was.home == "" { // tasks on any node may have a local volume of that name
			adopted[is.name] = true
		}
	}
	delete(homes, "")
	for node := range homes {
		agenda.AddTasks(slices.Collect(ch.Snapshot.Tasks.By(store.ByNode, node))...)
	}
	if len(adopted) > 0 {
		concernedByNames(agenda, ch.Snapshot, adopted)
	}
}

// concernedByNames adds the services that may mount local volumes of these names.
func concernedByNames(agenda loop.Agenda, s *store.Snapshot, names map[string]bool) {
	named := func(m mount.Mount) bool {
		return m.Type == mount.TypeVolume && !volumes.OfDriver(&m) && (names[m.Source] || strings.Contains(m.Source, "{{"))
	}
	for rev := range s.Revisions.All() {
		if c := rev.Spec.ContainerSpec; c != nil && slices.ContainsFunc(c.Mounts, named) {
			agenda[rev.ServiceID] = nil
		}
	}
}
