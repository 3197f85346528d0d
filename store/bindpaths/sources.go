package bindpaths

import (
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
	"skep/store/volumes"
)

// HasAny reports whether a spec has a bind mount whose source must exist.
func HasAny(spec *swarm.TaskSpec) bool { return slices.ContainsFunc(object.MountsOf(spec), mustExist) }

func mustExist(m mount.Mount) bool {
	isCreated := m.BindOptions != nil && m.BindOptions.CreateMountpoint
	return m.Type == mount.TypeBind && !isCreated
}

// SourcesOn returns the paths that a node must have to start a task of any service, with their templates expanded.
// It leaves out those that differ between tasks.
func SourcesOn(service swarm.Annotations, spec *swarm.TaskSpec, n *object.Node) (sources []string) {
	node := object.NodeInfo{ID: n.ID, Hostname: n.Description.Hostname, Platform: n.Description.Platform}
	scope := object.NewScope(&object.Task{}, &object.Revision{Service: service}, node)
	for _, m := range object.MountsOf(spec) {
		needsTask := strings.Contains(m.Source, ".Task.") || strings.Contains(m.Source, ".Service.ID")
		if !mustExist(m) || needsTask {
			continue
		}
		if source, err := scope.ExpandFields(m.Source); err == nil {
			sources = append(sources, source)
		}
	}
	return sources
}

// ExcludedByDeploy reports whether a service has the constraint by which a deploy keeps it off a node that was missing
// one of its paths. Only the next deploy removes that.
func ExcludedByDeploy(svc *object.Service, node string) bool {
	spec := &svc.Spec.TaskTemplate
	isProjectWithPaths := svc.Spec.Labels[volumes.StackLabel] != "" && HasAny(spec)
	return isProjectWithPaths && spec.Placement != nil && slices.Contains(spec.Placement.Constraints, "node.id!="+node)
}

// Key returns a bind mount's source as a stack's Compose file has it, such as ./data, or "" if no deploy has stored that.
func Key(s *store.Snapshot, svc *object.Service, source string) string {
	if stored, ok := s.StackDecisions.Get(svc.Spec.Labels[volumes.StackLabel]); ok {
		for _, d := range stored.Mounts {
			if d.As == object.MountBind && d.Data == source {
				return d.Source
			}
		}
	}
	return ""
}
