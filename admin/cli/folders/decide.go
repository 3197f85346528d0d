package folders

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"skep/admin/compose"
	"skep/store/labelspec"
)

// decide gives each mount its kind. It does no I/O.
func (p *Plan) decide() error {
	for _, v := range p.swarm.volumes {
		if key := v.key(); key != "" {
			p.volumes = append(p.volumes, &volume{name: v.name, source: p.sourceOf(key), file: v.labels[labelspec.File] != "", exists: true, filled: v.filled, created: v.created})
		}
	}
	anchors := p.anchors()
	for _, m := range p.mounts {
		m.kind = p.choose(m, anchors)
	}
	p.addVolumes()
	for _, v := range p.volumes {
		if err := (taker{p}).findOrigin(v); err != nil {
			return err
		}
	}
	for _, m := range p.mounts {
		p.joinVolume(m)
		if place := p.MustExist[m.source]; place != "" && m.isCreated() {
			return fmt.Errorf("%s: %s does not exist", place, p.key(m.source))
		}
	}
	p.volumes = slices.DeleteFunc(slices.Clone(p.volumes), func(v *volume) bool {
		return !slices.ContainsFunc(p.mounts, func(m *mount) bool { return p.uses(m, v) })
	})
	for _, v := range p.volumes {
		v.points = packer{p}.mountPoints(v)
		if err := p.setOptions(v); err != nil {
			return err
		}
	}
	return nil
}

// isCreated reports whether a mount would show a folder that is made for it.
func (m *mount) isCreated() bool {
	if m.kind == asBind {
		return !slices.ContainsFunc(m.nodes, func(n *node) bool { return n.has[m.nodePath] || !n.answered })
	}
	volumeMayHaveIt := m.volume != nil && (m.volume.exists || m.volume.from != nil)
	return !m.here.exists && !volumeMayHaveIt
}

// choose returns the kind of a mount by itself. The first rule that applies decides.
func (p *Plan) choose(m *mount, anchors []anchor) kind {
	said := kind(p.Folders[m.source].As)
	onNodes := p.findOnNodes(m, anchors)
	switch {
	case said != "":
		return said
	case p.staysFiles(m):
		return asFiles
	case p.volumeOf(m.source) != nil, p.travels(m):
		// An earlier deployment made the path a volume or files. It does not turn into a bind mount
		// just because a node has the path, as happens when the client runs on that node.
		return m.guess()
	case onNodes:
		return asBind
	}
	return m.guess()
}

// staysFiles reports whether a folder travels as files although the Compose file has not asked for that.
// Earlier versions guessed so for some, and a guess stays until the user changes it.
func (p *Plan) staysFiles(m *mount) bool {
	return p.travels(m) && p.runningLabel(m, labelspec.FilesAsked) == "" && m.here.dir && m.here.hasFiles() && !m.hasMountsBelow()
}

// volumeOf returns the innermost volume that has a path, or nil.
func (p *Plan) volumeOf(source string) (inner *volume) {
	for _, v := range p.volumes {
		if within(source, v.source) && (inner == nil || len(v.source) > len(inner.source)) {
			inner = v
		}
	}
	return inner
}

// addVolumes adds a volume for each written path that is in no other, or that a user has named.
func (p *Plan) addVolumes() {
	outerFirst := func(a, b *mount) int { return cmp.Compare(a.source, b.source) }
	for _, m := range slices.SortedStableFunc(slices.Values(p.mounts), outerFirst) {
		outer := p.volumeOf(m.source)
		_, named := p.Folders[m.source]
		// The data of a path in a volume that exists must not be replaced by a new one.
		wantsOwn := outer == nil || named && outer.source != m.source && !outer.exists
		if m.kind == asVolume && wantsOwn {
			file := m.here.exists && !m.here.dir
			p.volumes = append(p.volumes, &volume{name: volumeName(p.Name, p.key(m.source)), source: m.source, file: file})
		}
	}
}

// joinVolume makes a mount one of the volume that has its path, so that readers see what is written.
func (p *Plan) joinVolume(m *mount) {
	v := p.volumeOf(m.source)
	said := kind(p.Folders[m.source].As)
	if v == nil || said == asFiles || said == asBind {
		return
	}
	// A bind mount has its data on a node, so it joins only a volume that copies a node's folder.
	if m.kind == asBind && v.from == nil {
		return
	}
	// A volume for the whole project contains every path of it. That does not mean that a service
	// writes to the configuration files in it, so their mounts stay read-only files.
	settingsOfProject := m.kind == asFiles && m.here.exists && within(p.Dir, v.source) && m.source != v.source
	if !settingsOfProject {
		m.kind, m.volume = asVolume, v
	}
}

// inner returns the other volumes below a mount's path. They are mounted over their places in it.
func (p *Plan) inner(source string) (list []*volume) {
	for _, v := range p.volumes {
		if v.source != source && within(v.source, source) {
			list = append(list, v)
		}
	}
	return list
}

// uses reports whether a mount shows a volume, or a part of it.
func (p *Plan) uses(m *mount, v *volume) bool {
	return m.volume == v || m.kind != asBind && slices.Contains(p.inner(m.source), v)
}

func (p *Plan) setOptions(v *volume) error {
	v.options = map[string]string{}
	global := ""
	for _, m := range p.mounts {
		if !p.uses(m, v) {
			continue
		}
		if said := p.Folders[m.source]; m.volume == v && m.source != v.source && len(said.Options) > 0 {
			return fmt.Errorf("%s: this path is in the volume of %s: give the options there", said.Place, p.key(v.source))
		}
		if isGlobal(m.service) {
			global = m.service.Name
		}
	}
	if global != "" {
		return p.makeLocal(v, global)
	}
	if (sharer{p}).mountSaysShared(v) {
		v.options["shared"] = "true"
	}
	maps.Copy(v.options, p.Folders[v.source].Options)
	return nil
}

// makeLocal gives each node an empty volume of its own, if that is all that a global service needs.
func (p *Plan) makeLocal(v *volume, global string) error {
	needsMore := slices.ContainsFunc(p.mounts, func(m *mount) bool {
		return m.volume == v && (m.source != v.source || m.here.hasFiles())
	})
	if v.exists || v.from != nil || needsMore || len(p.Folders[v.source].Options) > 0 {
		return fmt.Errorf("the global service %s runs on all nodes, but the data of %s would be on one: add :ro if nothing writes to it, or give the service one replica",
			global, p.key(v.source))
	}
	v.local = true
	return nil
}

// volumeName returns the name of the volume for a key.
func volumeName(stack, key string) string { return compose.VolumeName(stack+"_dir", key) }
