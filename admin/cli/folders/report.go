package folders

import (
	"fmt"
	"slices"
	"strings"
)

func (p *Plan) rewriteWarnings() {
	var obsolete []string
	for _, m := range p.mounts {
		if m.kind != asBind || len(m.nodes) > 0 {
			obsolete = append(obsolete, p.Relative[m.source].Warnings...)
		}
		if !m.here.exists && (m.kind == asFiles || m.kind == asVolume && !m.volume.exists && m.looksLikeFile()) {
			p.warn("%s does not exist, so %s gets an empty folder at %s", p.key(m.source), m.service.Name, plain(m.target))
		}
		p.warnOfVolume(m)
	}
	p.Warnings = slices.DeleteFunc(p.Warnings, func(w string) bool { return slices.Contains(obsolete, w) })
	silent := p.swarm.where(func(n *node) bool { return !n.answered })
	if i := slices.IndexFunc(p.volumes, func(v *volume) bool { return !v.exists }); i >= 0 && len(silent) > 0 && !p.swarm.restricted {
		p.warn("%s cannot say which paths it has. If the data of %s is there, write x-skep: {%[2]s: {as: bind}}", names(silent), p.key(p.volumes[i].source))
	}
}

// warnOfVolume says where a mount's volume is not what this machine's files would suggest.
func (p *Plan) warnOfVolume(m *mount) {
	key, v := p.key(m.source), m.volume
	for _, was := range p.swarm.container(p.Name, m.service.Name).Mounts {
		ofFolder := slices.ContainsFunc(p.swarm.volumes, func(o swarmVolume) bool { return o.name == was.Source && o.key() != "" })
		if was.Target == m.target && ofFolder && (v == nil || v.name != was.Source) {
			p.warn("%s leaves its data at %s behind in volume %s, which does not stand for %s. A rollback of the service returns to it",
				m.service.Name, plain(m.target), was.Source, key)
		}
	}
	if v == nil || !v.filled || m.source != v.source || p.Folders[m.source].As != "" {
		return
	}
	written := slices.ContainsFunc(p.mounts, func(o *mount) bool { return o.volume == v && !o.readOnly })
	switch {
	case !v.file && m.here.exists && !m.here.dir:
		p.warn("%s is a file now, but volume %s stands for a folder: remove the stack and that volume, or write x-skep: {%[1]s: {as: files}}", key, v.name)
	case !written:
		p.warn("nothing writes to volume %s, and changes to %s do not reach it: x-skep: {%[2]s: {as: files}} sends them", v.name, key)
	}
}

func names(nodes []*node) string {
	var list []string
	for _, n := range nodes {
		list = append(list, n.name)
	}
	return strings.Join(slices.Sorted(slices.Values(list)), ", ")
}

// Lines returns a line for each mount, with what it becomes.
func (p *Plan) Lines() (lines []string) {
	for _, m := range p.mounts {
		lines = append(lines, fmt.Sprintf("%s: %s at %s %s", m.service.Name, p.key(m.source), plain(m.target), m.outcome()))
	}
	for _, h := range p.hostPaths {
		if h.outcome != "" {
			lines = append(lines, fmt.Sprintf("%s: the node's path at %s %s", h.service.Name, plain(h.target), h.outcome))
		}
	}
	for _, v := range p.named {
		if !p.Specification {
			break
		}
		var users []string
		for _, s := range v.users {
			users = append(users, s.Name)
		}
		lines = append(lines, fmt.Sprintf("%s: %s %s", strings.Join(users, ", "), v.name, v.outcome()))
	}
	return lines
}

func (m *mount) outcome() string {
	switch {
	case m.kind == asFiles:
		return "travels with the stack, read-only (" + m.tree.size.describe() + ")"
	case m.kind == asBind && len(m.nodes) == 0:
		return "is a bind mount of " + m.nodePath + ", which no node has"
	case m.kind == asBind:
		return "is a bind mount of " + m.nodePath + " on " + names(m.nodes)
	}
	v, is := m.volume, "is"
	if m.source != v.source {
		is = "is in"
	}
	switch {
	case v.local:
		return is + " the local volume " + v.name + " of each node"
	case v.filled:
		return is + " the volume " + v.name + ", which is not filled again"
	case v.size.files == 0:
		return is + " the new, empty volume " + v.name
	}
	return is + " the new volume " + v.name + ", which is filled once from here (" + v.size.describe() + ")"
}
