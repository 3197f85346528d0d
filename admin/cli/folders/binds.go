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

// anchor is a path of this machine that nodes have, too.
type anchor struct {
	source, nodePath string
	nodes            []*node
	// running is set if a service of the swarm mounts it.
	running bool
}

// probes returns the paths that the nodes are asked for.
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

// changedBinds returns the paths of nodes that services write, and that the file does not give them as they are.
func (p *Plan) changedBinds() (paths []string) {
	for i := range p.Config.Services {
		s := &p.Config.Services[i]
		for _, was := range p.formerMounts(s) {
			if at := release.PlaceOf(was); at.Volume == "" && at.Path != "" && !was.ReadOnly && at != p.placeAt(s, was.Target) {
				paths = append(paths, at.Path)
			}
		}
	}
	return paths
}

// formerPath returns the path on the nodes that the running service has for a mount, or "". The
// project may have been in another folder then.
func (p *Plan) formerPath(m *mount) string {
	key := p.key(m.source)
	end := path.Clean("/" + strings.TrimPrefix(key, "~"))
	for _, was := range p.formerMounts(m.service) {
		sameName := end == "/" || strings.HasSuffix(path.Clean(was.Source), end)
		if was.Type == "bind" && was.Target == m.target && sameName {
			return was.Source
		}
	}
	return ""
}

// travels reports whether the running service has a mount as files.
func (p *Plan) travels(m *mount) bool {
	targets, _ := labelspec.List(p.swarm.container(p.Name, m.service.Name).Labels[labelspec.Files])
	return slices.Contains(targets, plain(m.target))
}

// anchors returns the paths that nodes have, those that running services mount first.
func (p *Plan) anchors() (list []anchor) {
	for _, m := range p.mounts {
		former := p.formerPath(m)
		// A node that cannot be asked may have the only data.
		nodes := p.swarm.where(func(n *node) bool { return n.has[former] || !n.answered })
		if former != "" && len(nodes) > 0 {
			list = append(list, anchor{m.source, former, nodes, true})
		}
	}
	// add anchors source on the nodes that have the path marker.
	add := func(source, marker string) {
		if nodes := p.swarm.where(func(n *node) bool { return n.has[marker] }); len(nodes) > 0 {
			list = append(list, anchor{source, filepath.ToSlash(source), nodes, false})
		}
	}
	for _, m := range p.mounts {
		add(m.source, m.source)
	}
	add(p.Dir, p.File) // a folder such as /root is on each node, with or without the project
	return list
}

// findOnNodes notes where a mount would be as a bind mount, and reports whether any node can have it.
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
	// An empty directory is made for it, which cannot stand in for files that only this machine has.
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
	// asked reports whether a node may be excluded because it is missing from nodes.
	asked func(*node) bool
}

func (t tie) excludes(n *node) bool { return t.asked(n) && !slices.Contains(t.nodes, n) }

func (p *Plan) ties(s *types.ServiceConfig) (list []tie) {
	always := func(*node) bool { return true }
	for _, m := range p.mounts {
		if m.kind == asBind && m.service == s && len(m.nodes) > 0 {
			former := p.formerPath(m)
			list = append(list, tie{m.nodes, former == "" || !p.runsWith(s.Name, former), always})
		}
	}
	for _, h := range p.hostPaths {
		// Most such paths are on every node, so one that is away is not taken to lack them.
		if h.service == s && len(h.nodes) > 0 {
			list = append(list, tie{h.nodes, !p.runsWith(s.Name, h.source), func(n *node) bool { return n.answered && n.suits(s) }})
		}
	}
	for _, v := range p.named {
		if v.needsHolder(s) {
			isNew := !p.runsWith(s.Name, v.name)
			list = append(list, tie{v.holders, isNew, func(n *node) bool { return isNew || !slices.Contains(p.swarm.local.Unheard, n.id) }})
		}
	}
	return list
}

// constraints returns the placement constraints that keep a service off the nodes that lack one of its
// mounts. A node that was excluded before stays excluded while it does not answer.
func (p *Plan) constraints(s *types.ServiceConfig) (list []string) {
	ties, before := p.ties(s), p.swarm.constraints(p.Name, s.Name)
	hasOurs := slices.ContainsFunc(before, func(c string) bool { return strings.HasPrefix(c, compose.NotOnNode) })
	if !hasOurs && !slices.ContainsFunc(ties, func(t tie) bool { return t.isNew }) {
		return nil // no tie is new, and the service has run without such constraints so far
	}
	for _, n := range p.swarm.nodes {
		lacks := slices.ContainsFunc(ties, func(t tie) bool { return t.excludes(n) })
		away := !n.answered && len(p.mounts)+len(p.hostPaths) > 0 || slices.Contains(p.swarm.local.Unheard, n.id)
		stillOut := len(ties) > 0 && away && slices.Contains(before, compose.NotOnNode+n.id)
		if lacks || stillOut {
			list = append(list, compose.NotOnNode+n.id)
		}
	}
	return list
}
