// Package bindpaths says which nodes have the paths that the services of a Compose project bind-mount.
//
// A task is rejected on a node that does not have such a path, and nodes that join after the first deploy usually do
// not. The stack's decisions list the nodes that have each path. A deploy writes that list, and the leader adds the
// nodes that get the path later. Placement reads the list and not the service's spec, so a change of it restarts
// nothing.
package bindpaths

import (
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/datapath"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// Path is the source of a bind mount.
type Path struct {
	Source, Target string
	ReadOnly       bool
	// Nodes has the IDs of the nodes that have it. It is empty if the stack has stored none.
	Nodes []string
}

// Paths are those of one service.
type Paths []Path

// Of returns the paths that decide where tasks with a spec can run. labels are those of their service. Other services
// than a project's are placed as in Docker, unless a deploy has decided on one of their paths.
func Of(s *store.Snapshot, labels map[string]string, spec *swarm.TaskSpec) (paths Paths) {
	stack := labels[volumes.StackLabel]
	if stack == "" {
		return nil
	}
	var decided object.Decisions
	if stored, ok := s.StackDecisions.Get(stack); ok {
		decided = stored.Decisions
	}
	isProject := labels[labelspec.Compose] != "" || decided.ReadAs == object.ComposeProject
	for _, m := range object.MountsOf(spec) {
		p := Path{Source: m.Source, Target: m.Target, ReadOnly: m.ReadOnly, Nodes: object.NodesOfBind(decided.Mounts, m)}
		if len(p.Nodes) > 0 || isProject && MayBeMissing(m) {
			paths = append(paths, p)
		}
	}
	return paths
}

// MayBeMissing reports whether a mount needs a fixed path that not every machine has.
func MayBeMissing(m mount.Mount) bool {
	isTemplate := strings.Contains(m.Source, "{{")
	return mustExist(m) && datapath.Is(m.Source) && !isTemplate
}

// Exclude reports whether a node is missing from the stored nodes of a path.
func (paths Paths) Exclude(node string) bool {
	return slices.ContainsFunc(paths, func(p Path) bool { return len(p.Nodes) > 0 && !slices.Contains(p.Nodes, node) })
}

// HaveUnlisted reports whether the nodes of a path are not stored.
func (paths Paths) HaveUnlisted() bool {
	return slices.ContainsFunc(paths, func(p Path) bool { return len(p.Nodes) == 0 })
}

// Unproven reports whether nothing shows that a node has the unlisted paths of a service. The first deploy has given
// the service a constraint against each node that lacked one, so only the nodes that joined later are in doubt.
func Unproven(s *store.Snapshot, svc *object.Service, n *object.Node) bool {
	return n.CreatedAt.After(svc.CreatedAt) && !HasRun(s, svc, n)
}

// HasRun reports whether the history has a task of a service that has started on a node.
func HasRun(s *store.Snapshot, svc *object.Service, n *object.Node) bool {
	for t := range s.Tasks.By(store.ByNode, n.ID) {
		hasRun := t.RunningSince != 0 || t.Status.State == swarm.TaskStateRunning
		if t.ServiceID == svc.ID && hasRun {
			return true
		}
	}
	return false
}
