package homes

import (
	"fmt"
	"slices"

	"github.com/moby/moby/api/types/mount"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	swarmvolumes "skep/store/volumes"
)

// overlapping returns a warning for each local volume or directory to which the old and the new task of a draft would
// both write during an update. It is no refusal, because Docker allows it, and some programs can share their files.
func overlapping(s *store.Snapshot, svc *object.Service) (all []string) {
	startsFirst := swarmvolumes.StartsFirst(svc) && swarmvolumes.StopsFirst(s, svc) == ""
	if !startsFirst || object.IsJob(svc.Spec.Mode) {
		return nil
	}
	task := &svc.Spec.TaskTemplate
	uses := swarmvolumes.UsesIn(s, svc, 1)
	for _, name := range followed(svc, task) {
		writes := slices.ContainsFunc(mountsOf(task), func(m mount.Mount) bool { return dataOf(m) == name && !m.ReadOnly })
		ofSwarm := slices.ContainsFunc(uses, func(u swarmvolumes.Use) bool { return u.Mount.Source == name }) ||
			becomesSwarmVolume([]*object.Service{svc}, name)
		if writes && !ofSwarm {
			all = append(all, fmt.Sprintf("with start-first, the old and the new task of service %s both write to %s, which corrupts most databases: "+
				"unless they can share their files, use the order stop-first for updates and rollbacks", svc.Spec.Name, labelspec.DescribeData(name)))
		}
	}
	return all
}
