package homes

import (
	"slices"
	"strings"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	swarmvolumes "skep/store/volumes"
)

// Two programs that write to the same files corrupt most databases. This file finds the data that has a single writer,
// so that neither an update nor a higher number of replicas gives it a second one.

// StopsFirst returns a volume or directory because of which svc is updated stop-first, whatever its spec says, or "".
func StopsFirst(s *store.Snapshot, svc *object.Service) string {
	if name := swarmvolumes.StopsFirst(s, svc); name != "" {
		return name
	}
	for _, name := range unshared(s, svc) {
		// A global service has one task on each node. Replicas may be on one node anyway.
		if hasOneWriter := Exclusive(svc, name) || object.IsGlobal(svc.Spec.Mode); hasOneWriter {
			return name
		}
	}
	return ""
}

// SecondWriter returns a volume or directory that has had a single writer, and that the replicas of next would all
// write to or each get a copy of. It returns "" if there is none.
func SecondWriter(s *store.Snapshot, old, next *object.Service) string {
	scalesUp := old.Spec.Mode.Replicated != nil && single(old) && !single(next)
	if !scalesUp || hadReplicas(s, old) || !HasRun(s, old) {
		return ""
	}
	isShared, stillWritten := labelspec.DataShared(next.Spec.Labels), written(next)
	for _, name := range unguarded(s, old) {
		if slices.Contains(stillWritten, name) && !bySlot(name) && !isShared(name) {
			return name
		}
	}
	return swarmvolumes.SecondWriter(s, old, next)
}

// WrittenByBoth returns a volume or directory to which two services write, although no user has said that any task may, or "".
func WrittenByBoth(s *store.Snapshot, a, b *object.Service) string {
	others := unshared(s, b)
	for _, name := range unshared(s, a) {
		if slices.Contains(others, name) && !strings.Contains(name, "{{") {
			return name
		}
	}
	return swarmvolumes.WrittenByBoth(s, a, b)
}

// HasRun reports whether a task of svc has started, or may be starting.
func HasRun(s *store.Snapshot, svc *object.Service) bool {
	for t := range s.Tasks.By(store.ByService, svc.ID) {
		if Ran(t) || active(t) {
			return true
		}
	}
	// The tasks of a swarm volume are not kept after their service was scaled to zero.
	return slices.ContainsFunc(swarmvolumes.UsesIn(s, svc, 1), func(u swarmvolumes.Use) bool { return u.Volume != nil && u.Volume.Home != "" })
}

// hadReplicas reports whether a service has had several tasks. The reaper keeps the last task of each slot with local data.
func hadReplicas(s *store.Snapshot, svc *object.Service) bool {
	if before := svc.PreviousSpec; before != nil && !object.HasOneTask(before) {
		return true
	}
	for t := range s.Tasks.By(store.ByService, svc.ID) {
		if t.Slot > 1 && !t.IsPreDeploy() {
			return true
		}
	}
	return false
}

// LocalData returns the local volumes and directories to which the tasks of svc write, and without which they must not
// start on another node. svc may be a draft.
func LocalData(s *store.Snapshot, svc *object.Service) []string {
	tied := followed(svc, &svc.Spec.TaskTemplate)
	return slices.DeleteFunc(unguarded(s, svc), func(name string) bool { return !slices.Contains(tied, name) })
}

// unshared is [unguarded] without the data that [labelspec.Shared] lists.
func unshared(s *store.Snapshot, svc *object.Service) []string {
	return slices.DeleteFunc(unguarded(s, svc), labelspec.DataShared(svc.Spec.Labels))
}

// unguarded is [written] without the data that [labelspec.Anywhere] lists, and without the swarm volumes, whose records
// say who may write.
func unguarded(s *store.Snapshot, svc *object.Service) []string {
	const firstSlot = 1 // all slots have the same mounts
	uses := swarmvolumes.UsesIn(s, svc, firstSlot)
	isAnywhere := labelspec.DataAnywhere(svc.Spec.Labels)
	return slices.DeleteFunc(written(svc), func(name string) bool {
		isSwarms := slices.ContainsFunc(uses, func(u swarmvolumes.Use) bool { return u.Mount.Source == name })
		return isSwarms || becomesSwarmVolume([]*object.Service{svc}, name) || isAnywhere(name)
	})
}

// written returns the volumes and directories to which a task of svc writes.
func written(svc *object.Service) (names []string) {
	for _, m := range object.MountsOf(&svc.Spec.TaskTemplate) {
		if o := m.VolumeOptions; o != nil && o.DriverConfig != nil && !inMemory(o.DriverConfig.Options["type"]) {
			m.VolumeOptions = nil // a network share counts too
		}
		if name := dataOf(m); name != "" && !m.ReadOnly {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func inMemory(fileSystem string) bool { return fileSystem == "tmpfs" || fileSystem == "ramfs" }

func bySlot(name string) bool { return strings.Contains(name, ".Task.Slot") }
