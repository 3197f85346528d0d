package homes

import (
	"path"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	swarmvolumes "skep/store/volumes"
)

// MarkMissing labels a node whose identity a restore gives to another machine, with the local volumes
// that its tasks had and that the machine lacks. The traces still lead to the node, so nothing else
// shows that these tasks start empty. A task whose directory is missing does not start at all.
func MarkMissing(s *store.Snapshot, n *object.Node, has func(volume string) bool) {
	for t := range s.Tasks.By(store.ByNode, n.ID) {
		svc, ok := s.Services.Get(t.ServiceID)
		if !ok || !Ran(t) {
			continue
		}
		for _, v := range followed(svc, &svc.Spec.TaskTemplate) {
			name := Name(s, Trace{t, v})
			if path.IsAbs(name) || field.MatchString(name) || swarmvolumes.Named(s, name) != nil || has(name) {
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
