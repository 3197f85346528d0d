package mounts

import (
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"

	"skep/admin/compose"
	"skep/store/object"
)

// tie is a path or a local volume that a service mounts, and that only some nodes have.
type tie struct {
	nodes []*Node
	// isNew is set if the running service does not mount it yet, or cannot be placed without constraints.
	isNew bool
	// asked reports whether the node's absence from nodes counts as a sign that it lacks the data.
	asked func(*Node) bool
}

func excludes(ties []tie, n *Node) bool {
	return slices.ContainsFunc(ties, func(t tie) bool { return t.asked(n) && !slices.Contains(t.nodes, n) })
}

// ties returns the mounts that restrict where a service can run.
func (p Plan) ties(swarm *Swarm, s *types.ServiceConfig) (list []tie) {
	for _, m := range p.Paths {
		bindsToNodes := m.As == object.MountBind && len(m.Nodes) > 0
		if m.Service == s && bindsToNodes {
			isNew := !m.isBound() || !swarm.RunsWith(s, m.Earlier.Data)
			// The swarm places a service by the stored nodes. Without them, a global one gets a task on every node.
			needsConstraints := isGlobal(s) && len(m.Earlier.Nodes) == 0
			list = append(list, tie{nodes: m.Nodes, isNew: isNew || needsConstraints, asked: func(*Node) bool { return true }})
		}
	}
	for _, h := range p.HostPaths {
		// Most such paths are on every node, so a node that has not answered is assumed to have them.
		if h.service == s && len(h.Nodes) > 0 {
			asked := func(n *Node) bool { return n.Answered && n.Suits(s) }
			list = append(list, tie{nodes: h.Nodes, isNew: !swarm.RunsWith(s, h.Source), asked: asked})
		}
	}
	for _, v := range p.Named {
		if v.needsHolder(s) {
			isNew := !swarm.RunsWith(s, v.Name)
			// If the service already has the volume, a node that has not answered may be the one with its data.
			asked := func(n *Node) bool { return isNew || !slices.Contains(swarm.Local.Unheard, n.ID) }
			list = append(list, tie{nodes: v.holders, isNew: isNew, asked: asked})
		}
	}
	return list
}

// constraints returns the placement constraints that keep a service off the nodes that lack one of its
// mounts. A node that was excluded before stays excluded while it does not answer.
func (p Plan) constraints(swarm *Swarm, s *types.ServiceConfig) (list []string) {
	ties := p.ties(swarm, s)
	before := swarm.Constraints(s)
	excludesNodes := slices.ContainsFunc(before, func(c string) bool { return strings.HasPrefix(c, compose.NotOnNode) })
	if !excludesNodes && !slices.ContainsFunc(ties, func(t tie) bool { return t.isNew }) {
		return nil // no tie is new, and the service has run without such constraints so far
	}
	for _, n := range swarm.Nodes {
		pathsUnknown := !n.Answered && len(p.Paths)+len(p.HostPaths) > 0
		away := pathsUnknown || slices.Contains(swarm.Local.Unheard, n.ID)
		stillOut := len(ties) > 0 && away && slices.Contains(before, compose.NotOnNode+n.ID)
		if excludes(ties, n) || stillOut {
			list = append(list, compose.NotOnNode+n.ID)
		}
	}
	return list
}
