// Package mounts decides what the mounts of a Compose file become in a swarm. The nodes cannot read the user's disk, so
// a mount such as ./data:/data must become read-only files that are uploaded with the stack, a swarm volume, a local
// volume on each node, or a bind mount on the nodes that have the path. [Rewrite] applies the result to the project.
//
// [Decide] does no I/O. It gets the file, the decisions of earlier deploys, and facts about the checkout and the
// nodes, and applies the tables in table.go. The command line and the server both call it, so the result does not
// depend on the client. Package cli/folders collects the facts of a checkout, and sends its files.
//
// A wrong guess loses no data. Files are mounted read-only, so a write to them fails and does not vanish, and a
// volume keeps all that is written to it.
package mounts

import (
	"fmt"
	"slices"

	"github.com/docker/cli/cli/compose/types"

	"skep/admin/compose"
	"skep/store/object"
)

// Input is all that the mounts of a stack depend on.
type Input struct {
	Project  *compose.Project
	Checkout Checkout
	Swarm    *Swarm
	// AllowEmpty lets a service start without the data or the files that it has now.
	AllowEmpty bool
}

// Plan says what the mounts of a project become.
type Plan struct {
	// Paths are the mounts of the project's paths, and Folders the volumes that stand for some of them.
	Paths   []*Path
	Folders []*Folder
	// Named are the file's named volumes, and HostPaths its mounts of the nodes' own paths.
	Named     []*Named
	HostPaths []*HostPath
	OneNode   OneNode
}

// Decide decides what each mount becomes. It changes nothing: [Rewrite] puts the plan into the project.
func Decide(in Input) (p Plan, err error) {
	p.Paths = findPaths(in)
	existing := existingFolders(in, p.Paths)
	anchors := findAnchors(in, p.Paths)
	for _, m := range p.Paths {
		onNodes := m.findOnNodes(in.Swarm, anchors)
		m.As = firstMatch(pathRules(), pathFacts{
			mount: m, earlier: m.standingKind(in.Swarm, existing),
			// A path that travels, or lies in a volume, does not move to a node because the client runs there.
			onNodes: onNodes && m.Earlier.As != object.MountFiles && innermost(existing, m.Source) == nil,
		})
	}
	if p.Folders, err = arrangeFolders(in, p.Paths, existing); err != nil {
		return p, err
	}
	for _, m := range p.Paths {
		lacksFiles := m.As == object.MountFiles && !m.Here.HasFiles()
		if lacksFiles && !in.AllowEmpty {
			m.Parts = m.keptParts(in.Swarm)
			m.Kept = len(m.Parts) > 0
		}
		if place := in.Project.MustExist[m.Source]; place != "" && m.isCreated() {
			return p, fmt.Errorf("%s: %s does not exist", place, m.Key)
		}
	}
	if p.HostPaths, err = decideHostPaths(in, p.Paths); err != nil {
		return p, err
	}
	if p.Named, err = decideNamed(in, p); err != nil {
		return p, err
	}
	p.OneNode, err = decideOneNode(in, p)
	return p, err
}

// Decisions returns the plan in the form that the stack stores.
func (p Plan) Decisions(s *Swarm) (list []object.MountDecision) {
	for _, m := range p.Paths {
		list = append(list, m.decision(s))
	}
	for _, v := range p.Named {
		list = append(list, v.decisions(s)...)
	}
	// A node's folder keeps its data when the file stops mounting it, and nothing else records where it is.
	const maxUnmounted = 32
	unmounted := slices.DeleteFunc(slices.Clone(s.Decided), func(old object.MountDecision) bool {
		isOfLeader := old.Source == old.Data // it has only the node's name for the path
		replaces := func(d object.MountDecision) bool { return d.Source == old.Source || isOfLeader && d.Data == old.Data }
		return old.As != object.MountBind || slices.ContainsFunc(list, replaces)
	})
	return append(list, unmounted[:min(len(unmounted), maxUnmounted)]...)
}

// services returns the services of a project, in a form in which they can be changed and compared.
func services(p *compose.Project) (list []*types.ServiceConfig) {
	for i := range p.Config.Services {
		list = append(list, &p.Config.Services[i])
	}
	return list
}
