package folders

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"skep/admin/compose"
	"skep/store/labelspec"
)

// This file decides what each bind mount of a project's path becomes: read-only files, a volume of the swarm, or a
// bind mount on the nodes. Mounts can be nested, such as ./data and ./data/db, and under Compose they then see the
// same files. So each mount is first judged alone, and is then joined to the volume that contains its path, if there
// is one.

// decide gives each mount its kind, and lists the volumes that the mounts need. It does no I/O.
func (p *Plan) decide() error {
	// Start with the volumes that earlier deployments have made for the project's paths.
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
	// Volumes that no mount uses drop out of the plan. They stay in the swarm, with their data.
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

// isCreated reports whether a mount's source exists nowhere yet, so that an empty folder would be created for it.
func (m *mount) isCreated() bool {
	if m.kind == asBind {
		return !slices.ContainsFunc(m.nodes, func(n *node) bool { return n.has[m.nodePath] || !n.answered })
	}
	volumeMayHaveIt := m.volume != nil && (m.volume.exists || m.volume.from != nil)
	return !m.here.exists && !volumeMayHaveIt
}

// choose returns the kind of a mount, without regard to nested mounts. The first rule that applies decides.
func (p *Plan) choose(m *mount, anchors []anchor) kind {
	userChoice := kind(p.Folders[m.source].As)
	onNodes := p.findOnNodes(m, anchors)
	switch {
	case userChoice != "":
		return userChoice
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

// addVolumes adds a volume for each asVolume mount whose path is not within another volume. A path that the user has
// named under x-skep gets its own volume even then, unless the outer volume already exists.
func (p *Plan) addVolumes() {
	outerFirst := func(a, b *mount) int { return cmp.Compare(a.source, b.source) }
	for _, m := range slices.SortedStableFunc(slices.Values(p.mounts), outerFirst) {
		outer := p.volumeOf(m.source)
		_, named := p.Folders[m.source]
		// An outer volume that exists may have data at this path, which a new volume would hide.
		splitsOff := outer != nil && named && outer.source != m.source && !outer.exists
		wantsOwn := outer == nil || splitsOff
		if m.kind == asVolume && wantsOwn {
			file := m.here.exists && !m.here.dir
			p.volumes = append(p.volumes, &volume{name: volumeName(p.Name, p.key(m.source)), source: m.source, file: file})
		}
	}
}

// joinVolume attaches a mount to the volume that contains its path, so that a service which only reads the path sees
// what other services write there.
func (p *Plan) joinVolume(m *mount) {
	v := p.volumeOf(m.source)
	userChoice := kind(p.Folders[m.source].As)
	if v == nil || userChoice == asFiles || userChoice == asBind {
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

// setOptions sets the driver options of a volume from x-skep, or makes the volume local if a global service mounts
// it.
func (p *Plan) setOptions(v *volume) error {
	v.options = map[string]string{}
	global := ""
	for _, m := range p.mounts {
		if !p.uses(m, v) {
			continue
		}
		if settings := p.Folders[m.source]; m.volume == v && m.source != v.source && len(settings.Options) > 0 {
			return fmt.Errorf("%s: this path is in the volume of %s: give the options there", settings.Place, p.key(v.source))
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

// makeLocal handles a volume that a global service mounts. A volume of the swarm is on one node, so each node gets
// an empty local volume instead. That is refused if the volume has or needs files, or has options.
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

// volumeName returns the name of the volume for a path, given the path's [Plan.key].
func volumeName(stack, key string) string { return compose.VolumeName(stack+"_dir", key) }
