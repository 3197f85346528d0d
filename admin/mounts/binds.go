package mounts

import (
	"path"
	"path/filepath"
	"slices"

	"skep/admin/compose"
	"skep/store/object"
)

// A project's path may already exist on some nodes, for example because the project is checked out there. Such a
// path may hold data, so it stays a bind mount. This file finds the nodes that have each path.

// Probes returns the paths of which [Decide] has to know whether each node has them.
func Probes(in Input) (paths []string) {
	all := findPaths(in)
	for _, m := range all {
		paths = append(paths, m.Source, in.Checkout.File)
		for _, inner := range all {
			if m.Earlier.As == object.MountBind && Within(inner.Source, m.Source) {
				paths = append(paths, path.Join(m.Earlier.Data, Below(inner.Source, m.Source)))
			}
		}
	}
	for _, h := range findHostPaths(in.Project, all) {
		paths = append(paths, h.Source, compose.OwnSocket)
	}
	for _, l := range succession(in).Losses() { // a path that is no longer mounted may hold data
		if l.Before.Volume == "" {
			paths = append(paths, l.Before.Path)
		}
	}
	slices.Sort(paths)
	return slices.DeleteFunc(slices.Compact(paths), func(p string) bool { return p == "" })
}

// isBound reports whether a running service has the path as a bind mount.
func (m *Path) isBound() bool {
	return m.Earlier.As == object.MountBind && m.running.Source == m.Earlier.Data
}

// formerNodes returns the nodes that have the folder which the mount has been so far. A node that cannot be asked
// may have the only data.
func (m *Path) formerNodes(s *Swarm) []*Node {
	return s.Where(func(n *Node) bool {
		mayHaveIt := !n.Answered && (m.isBound() || slices.Contains(m.Earlier.Nodes, n.ID))
		wasBind := m.Earlier.As == object.MountBind
		mayHoldData := n.Has(m.Earlier.Data) || mayHaveIt
		return wasBind && mayHoldData
	})
}

// anchor is a path of the checkout that exists on some nodes, as nodePath. The project's paths below source are
// expected at the same place below nodePath.
type anchor struct {
	source, nodePath string
	nodes            []*Node
	// deployed is set if a service has mounted nodePath before.
	deployed bool
}

// findAnchors returns the paths that also exist on nodes. Those that were deployed come first, and take precedence.
func findAnchors(in Input, paths []*Path) (list []anchor) {
	for _, m := range paths {
		if nodes := m.formerNodes(in.Swarm); len(nodes) > 0 {
			list = append(list, anchor{source: m.Source, nodePath: m.Earlier.Data, nodes: nodes, deployed: true})
		}
	}
	// add anchors source on the nodes that have the path marker.
	add := func(source, marker string) {
		if nodes := in.Swarm.Where(func(n *Node) bool { return n.Has(marker) }); len(nodes) > 0 {
			list = append(list, anchor{source: source, nodePath: filepath.ToSlash(source), nodes: nodes})
		}
	}
	for _, m := range paths {
		add(m.Source, m.Source)
	}
	// A folder such as /root is on every node, so only the Compose file shows that a node has the project.
	add(in.Checkout.Dir, in.Checkout.File)
	return list
}

// findOnNodes sets m.NodePath and m.Nodes to where the mount would be as a bind mount. It reports whether any node
// can provide it.
func (m *Path) findOnNodes(s *Swarm, anchors []anchor) bool {
	m.NodePath = filepath.ToSlash(m.Source)
	i := slices.IndexFunc(anchors, func(a anchor) bool { return a.deployed && a.source == m.Source })
	if i >= 0 {
		m.NodePath, m.Nodes = anchors[i].nodePath, anchors[i].nodes
		return true
	}
	if i = slices.IndexFunc(anchors, func(a anchor) bool { return Within(m.Source, a.source) }); i < 0 {
		return false
	}
	a := anchors[i]
	m.NodePath = path.Join(a.nodePath, Below(m.Source, a.source))
	if m.Nodes = s.Where(func(n *Node) bool { return n.Has(m.NodePath) }); len(m.Nodes) > 0 {
		return true
	}
	// The anchor's nodes lack this path, so it would be created there as an empty directory. That is only right if
	// the checkout has no files there either.
	if m.Here.HasFiles() {
		return false
	}
	m.Nodes = a.nodes
	return true
}

// UsedNodes returns the nodes that may have a bind mount's path and run a task of its service. If there are none, it
// returns all nodes that may have the path.
func (m *Path) UsedNodes(s *Swarm) []*Node {
	used := slices.DeleteFunc(slices.Clone(m.Nodes), func(n *Node) bool { return !slices.Contains(n.Runs, s.NameOf(m.Service)) })
	if len(used) == 0 {
		return m.Nodes
	}
	return used
}
