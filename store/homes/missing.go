package homes

import (
	"path"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	swarmvolumes "skep/store/volumes"
)

// MarkMissing adds a label to n for each local volume that a restore of the swarm did not bring back.
//
// A restore can give the identity of node n to another machine. The task history then still says that n has the local
// volumes of its tasks, so the tasks would start there with empty volumes, and only these labels show the loss. has
// reports whether the machine has a volume.
func MarkMissing(s *store.Snapshot, n *object.Node, has func(volume string) bool) {
	for t := range s.Tasks.By(store.ByNode, n.ID) {
		svc, ok := s.Services.Get(t.ServiceID)
		if !ok || !Ran(t) {
			continue
		}
		for _, v := range followed(svc, &svc.Spec.TaskTemplate) {
			name := Name(s, Trace{t, v})
			isDirectory := path.IsAbs(name) // a task whose directory is missing does not start, which shows the loss
			isTemplate := field.MatchString(name)
			isSwarmVolume := swarmvolumes.Named(s, name) != nil
			isExempt := isDirectory || isTemplate || isSwarmVolume
			if isExempt || has(name) {
				continue
			}
			if n.Spec.Labels == nil {
				n.Spec.Labels = map[string]string{}
			}
			if hasRoom(n) {
				n.Spec.Labels[labelspec.MissingPrefix+name] = svc.Spec.Name
			}
		}
	}
}
