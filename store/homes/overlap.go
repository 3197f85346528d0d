package homes

import (
	"slices"
	"strings"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	swarmvolumes "skep/store/volumes"
	"skep/store/warning"
)

// overlapping returns a warning for each volume or directory to which the old and the new task of a service would
// both write during an update. It is no refusal, because Docker allows it, and some programs can share their files.
func overlapping(s *store.Snapshot, svc *object.Service) (all warning.List) {
	// Skep itself stops some services first, whatever their spec says.
	startsFirst := swarmvolumes.StartsFirst(svc) && swarmvolumes.StopsFirst(s, svc) == ""
	if !startsFirst || object.IsJob(svc.Spec.Mode) {
		return nil
	}
	for _, name := range unguarded(s, svc) {
		all = append(all, warning.New(warning.WritersOverlap, svc.Spec.Name+" "+name,
			"with start-first, the old and the new task of service %s both write to %s, which corrupts most databases: "+
				"unless they can share their files, use the order stop-first for updates and rollbacks", svc.Spec.Name, labelspec.DescribeData(name)))
	}
	return all
}

// scalingUp returns a warning for each volume or directory that has had one writer, and would get replicas with draft.
func scalingUp(s *store.Snapshot, draft *object.Service) (all warning.List) {
	old, exists := s.Services.Get(draft.ID)
	hadOneTask := exists && single(old) && !object.ScaledToZero(&old.Spec)
	if !hadOneTask || single(draft) {
		return nil
	}
	isAnywhere := labelspec.DataAnywhere(draft.Spec.Labels)
	for _, name := range unguarded(s, old) {
		staysLocal := slices.Contains(Volumes(&draft.Spec.TaskTemplate), name) && !isAnywhere(name)
		if isPerSlot := strings.Contains(name, ".Task.Slot"); staysLocal && !isPerSlot {
			all = append(all, warning.New(warning.WritersAdded, draft.Spec.Name+" "+name,
				"service %s has had a single task writing to %s: with more replicas, those on the same node all write to it, which corrupts most databases, "+
					"and those on other nodes do not have its data", draft.Spec.Name, labelspec.DescribeData(name)))
		}
	}
	return all
}

// LocalData returns the local volumes and directories to which the tasks of svc write, and without which they must not
// start on another node. svc may be a draft.
func LocalData(s *store.Snapshot, svc *object.Service) []string {
	tied := followed(svc, &svc.Spec.TaskTemplate)
	return slices.DeleteFunc(unguarded(s, svc), func(name string) bool { return !slices.Contains(tied, name) })
}

// unguarded is [writtenAlone] without the swarm volumes, which refuse a second writer unless they are shared.
func unguarded(s *store.Snapshot, svc *object.Service) []string {
	const firstSlot = 1 // all slots have the same mounts
	uses := swarmvolumes.UsesIn(s, svc, firstSlot)
	return slices.DeleteFunc(writtenAlone(svc), func(name string) bool {
		isSwarms := slices.ContainsFunc(uses, func(u swarmvolumes.Use) bool { return u.Mount.Source == name })
		return isSwarms || becomesSwarmVolume([]*object.Service{svc}, name)
	})
}

// writtenAlone returns the volumes and directories to which a task of svc writes, and which it does not share with replicas.
func writtenAlone(svc *object.Service) (names []string) {
	own := followed(svc, &svc.Spec.TaskTemplate) // the data that ties a task to its node
	for _, m := range object.MountsOf(&svc.Spec.TaskTemplate) {
		m.VolumeOptions = nil // a network share counts too
		name := dataOf(m)
		writes := name != "" && !m.ReadOnly
		alone := single(svc) || slices.Contains(own, name)
		if writes && alone {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
