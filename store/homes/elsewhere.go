package homes

import (
	"slices"

	"skep/store"
	"skep/store/object"
	swarmvolumes "skep/store/volumes"
)

// Elsewhere returns those of the volumes whose data a container on a node does not get by mounting their names: volumes
// of the swarm with another home, and [Exclusive] local volumes that services have used only on other nodes.
func Elsewhere(s *store.Snapshot, node string, volumes []string) []string {
	here, there := map[string]bool{}, map[string]bool{}
	if n, ok := s.Nodes.Get(node); ok {
		for _, name := range Marked(n) {
			here[name] = true
		}
	}
	for svc := range s.Services.All() {
		for _, tr := range usesOf(s, svc) {
			if tr.Task.NodeID == node {
				here[Name(s, tr)] = true
			} else if Exclusive(svc, tr.Volume) {
				there[Name(s, tr)] = true
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(volumes), func(name string) bool {
		if v := swarmvolumes.Named(s, name); v != nil {
			return v.Home == node
		}
		return here[name] || !there[name]
	})
}

// usesOf returns each use of local data by a task of a service that still mounts some, whatever its mode.
func usesOf(s *store.Snapshot, svc *object.Service) (uses []Trace) {
	if !MountsData(&svc.Spec.TaskTemplate) {
		return nil
	}
	for t := range s.Tasks.By(store.ByService, svc.ID) {
		if rev := s.Revision(svc.ID, t.SpecVersion); rev != nil && Ran(t) {
			for _, v := range followed(svc, &rev.Spec) {
				uses = append(uses, Trace{t, v})
			}
		}
	}
	return uses
}
