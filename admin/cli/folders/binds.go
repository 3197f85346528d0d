package folders

import (
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"

	"skep/admin/compose"
	"skep/admin/release"
	"skep/store/labelspec"
)

// A project's path may already exist on some nodes, for example because the project is checked out there. Such a
// path may hold data, so it stays a bind mount. This file finds the nodes that have each path, and makes the
// placement constraints that keep a service off the other nodes, where it would not find its data.

// anchor is a local path that is known to exist on some nodes, as nodePath. The project's paths below source are
// expected at the same place below nodePath.
type anchor struct {
	source, nodePath string
	nodes            []*node
	// running is set if a deployed service already mounts nodePath.
	running bool
}

// probes returns the paths whose existence is checked on each node.
func (p *Plan) probes() (paths []string) {
	if p.File != "" {
		paths = append(paths, p.File)
	}
	for _, m := range p.mounts {
		paths = append(paths, m.source)
		former := p.formerPath(m)
		for _, inner := range p.mounts {
			if former != "" && within(inner.source, m.source) {
				paths = append(paths, path.Join(former, below(inner.source, m.source)))
			}
		}
	}
	for _, h := range p.hostPaths {
		paths = append(paths, h.source, compose.OwnSocket)
	}
	return slices.Compact(slices.Sorted(slices.Values(append(paths, p.changedBinds()...))))
}

// changedBinds returns the paths of nodes that deployed services write to, and that the file no longer mounts at the
// same target. [dataCheck] needs to know whether they hold data.
func (p *Plan) changedBinds() (paths []string) {
	for i := range p.Config.Services {
		s := &p.Config.Services[i]
		for _, deployed := range p.formerMounts(s) {
			if at := release.PlaceOf(deployed); at.Volume == "" && at.Path != "" && !deployed.ReadOnly && at != p.placeAt(s, deployed.Target) {
				paths = append(paths, at.Path)
			}
		}
	}
	return paths
}

// formerPath returns the path on the nodes that the deployed service binds at a mount's target, or "". The project
// may have been deployed from another folder, so only the ends of the two paths have to match.
func (p *Plan) formerPath(m *mount) string {
	key := p.key(m.source)
	suffix := path.Clean("/" + strings.TrimPrefix(key, "~"))
	for _, deployed := range p.formerMounts(m.service) {
		sameName := suffix == "/" || strings.HasSuffix(path.Clean(deployed.Source), suffix)
		if deployed.Type == "bind" && deployed.Target == m.target && sameName {
			return deployed.Source
		}
	}
	return ""
}

// travels reports whether the deployed service gets a mount as read-only files.
func (p *Plan) travels(m *mount) bool {
	targets, _ := labelspec.List(p.swarm.container(p.Name, m.service.Name).Labels[labelspec.Files])
	return slices.Contains(targets, plain(m.target))
}

// anchors returns the local paths that also exist on nodes. The paths that deployed services mount come first, so
// that they take precedence.
func (p *Plan) anchors() (list []anchor) {
	for _, m := range p.mounts {
		former := p.formerPath(m)
		// A node that cannot be asked may have the only data.
		nodes := p.swarm.where(func(n *node) bool { return n.has[former] || !n.answered })
		if former != "" && len(nodes) > 0 {
			list = append(list, anchor{source: m.source, nodePath: former, nodes: nodes, running: true})
		}
	}
	// add anchors source on the nodes that have the path marker.
	add := func(source, marker string) {
		if nodes := p.swarm.where(func(n *node) bool { return n.has[marker] }); len(nodes) > 0 {
			list = append(list, anchor{source: source, nodePath: filepath.ToSlash(source), nodes: nodes})
		}
	}
	for _, m := range p.mounts {
		add(m.source, m.source)
	}
	// A folder such as /root is on every node, so only the Compose file shows that a node has the project.
	add(p.Dir, p.File)
	return list
}

// findOnNodes sets m.nodePath and m.nodes to where the mount would be as a bind mount. It reports whether any node
// can provide it.
func (p *Plan) findOnNodes(m *mount, anchors []anchor) bool {
	m.nodePath = filepath.ToSlash(m.source)
	i := slices.IndexFunc(anchors, func(a anchor) bool { return a.running && a.source == m.source })
	if i >= 0 {
		m.nodePath, m.nodes = anchors[i].nodePath, anchors[i].nodes
		return true
	}
	if i = slices.IndexFunc(anchors, func(a anchor) bool { return within(m.source, a.source) }); i < 0 {
		return false
	}
	a := anchors[i]
	m.nodePath = path.Join(a.nodePath, below(m.source, a.source))
	if m.nodes = p.swarm.where(func(n *node) bool { return n.has[m.nodePath] }); len(m.nodes) > 0 {
		return true
	}
	// The anchor's nodes lack this path, so it would be created there as an empty directory. That is only right if
	// the local path has no files either.
	if m.here.hasFiles() {
		return false
	}
	m.nodes = a.nodes
	return true
}

// tie is a path or a local volume that a service mounts, and that only some nodes have.
type tie struct {
	nodes []*node
	// isNew is set if the running service does not mount it yet.
	isNew bool
	// asked reports whether the node's absence from nodes counts as a sign that it lacks the data.
	asked func(*node) bool
}

func (t tie) excludes(n *node) bool { return t.asked(n) && !slices.Contains(t.nodes, n) }

// ties returns the mounts that restrict where a service can run.
func (p *Plan) ties(s *types.ServiceConfig) (list []tie) {
	always := func(*node) bool { return true }
	for _, m := range p.mounts {
		if m.kind == asBind && m.service == s && len(m.nodes) > 0 {
			former := p.formerPath(m)
			list = append(list, tie{nodes: m.nodes, isNew: former == "" || !p.runsWith(s.Name, former), asked: always})
		}
	}
	for _, h := range p.hostPaths {
		// Most such paths are on every node, so a node that has not answered is assumed to have them.
		if h.service == s && len(h.nodes) > 0 {
			asked := func(n *node) bool { return n.answered && n.suits(s) }
			list = append(list, tie{nodes: h.nodes, isNew: !p.runsWith(s.Name, h.source), asked: asked})
		}
	}
	for _, v := range p.named {
		if v.needsHolder(s) {
			isNew := !p.runsWith(s.Name, v.name)
			// If the service already has the volume, a node that has not answered may be the one with its data.
			asked := func(n *node) bool { return isNew || !slices.Contains(p.swarm.local.Unheard, n.id) }
			list = append(list, tie{nodes: v.holders, isNew: isNew, asked: asked})
		}
	}
	return list
}

// constraints returns the placement constraints that keep a service off the nodes that lack one of its
// mounts. A node that was excluded before stays excluded while it does not answer.
func (p *Plan) constraints(s *types.ServiceConfig) (list []string) {
	ties := p.ties(s)
	before := p.swarm.constraints(p.Name, s.Name)
	excludesNodes := slices.ContainsFunc(before, func(c string) bool { return strings.HasPrefix(c, compose.NotOnNode) })
	if !excludesNodes && !slices.ContainsFunc(ties, func(t tie) bool { return t.isNew }) {
		return nil // no tie is new, and the service has run without such constraints so far
	}
	for _, n := range p.swarm.nodes {
		lacks := slices.ContainsFunc(ties, func(t tie) bool { return t.excludes(n) })
		pathsUnknown := !n.answered && len(p.mounts)+len(p.hostPaths) > 0
		volumesUnknown := slices.Contains(p.swarm.local.Unheard, n.id)
		away := pathsUnknown || volumesUnknown
		stillOut := len(ties) > 0 && away && slices.Contains(before, compose.NotOnNode+n.id)
		if lacks || stillOut {
			list = append(list, compose.NotOnNode+n.id)
		}
	}
	return list
}
