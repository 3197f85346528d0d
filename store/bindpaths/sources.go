package bindpaths

import (
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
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
