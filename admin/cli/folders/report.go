package folders

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"
)

// This file tells the user what the plan does: one line for each mount, which says whether it becomes read-only
// files, a volume or a bind mount, and warnings where the result may be a surprise.

// reporter groups the methods of a plan that describe it to the user.
type reporter struct{ *Plan }

// rewriteWarnings adds the plan's warnings to the project. It also removes the warnings that package compose gave
// about relative paths, for the mounts that the plan has taken care of.
func (p reporter) rewriteWarnings() {
	var obsolete []string
	for _, m := range p.mounts {
		if m.kind != asBind || len(m.nodes) > 0 {
			obsolete = append(obsolete, p.Relative[m.source].Warnings...)
		}
		if !m.here.exists {
			inNewVolume := m.kind == asVolume && !m.volume.exists && m.volume.from == nil
			expectsContent := m.kind == asFiles || inNewVolume && m.looksLikeFile()
			if expectsContent {
				p.warn("%s does not exist, so %s gets an empty folder at %s", p.key(m.source), m.service.Name, plain(m.target))
			}
		}
		p.warnOfVolume(m)
	}
	p.warnOfProtection()
	p.Warnings = slices.DeleteFunc(p.Warnings, func(w string) bool { return slices.Contains(obsolete, w) })
	// A path may have become a new volume only because the node with its data did not answer.
	silent := p.swarm.where(func(n *node) bool { return !n.answered })
	i := slices.IndexFunc(p.volumes, func(v *volume) bool { return !v.exists && v.from == nil })
	if i >= 0 && len(silent) > 0 && !p.swarm.restricted {
		p.warn("%s cannot say which paths it has. If the data of %s is there, write x-skep: {%[2]s: {as: bind}}", names(silent), p.key(p.volumes[i].source))
	}
}

// warnOfVolume warns if a local path has become a file although its volume was made for a folder.
func (p reporter) warnOfVolume(m *mount) {
	v := m.volume
	if v == nil || !v.filled || m.source != v.source || p.Folders[m.source].As != "" {
		return
	}
	if !v.file && m.here.exists && !m.here.dir {
		p.warn("%s is a file now, but volume %s stands for a folder: remove the stack and that volume, or write x-skep: {%[1]s: {as: files}}", p.key(m.source), v.name)
	}
}

// warnOfProtection warns of a volume that lacks the option backup or copies, although both the file and the deployed
// service have it. Either a user has turned the option off, or an update did so and was then rolled back by the
// swarm.
func (p reporter) warnOfProtection() {
	for _, key := range slices.Sorted(maps.Keys(p.Config.Volumes)) {
		config := p.Config.Volumes[key]
		record, exists := p.swarm.records[cmp.Or(config.Name, p.Name+"_"+key)]
		for _, option := range []string{"backup", "copies"} {
			value := config.DriverOpts[option]
			runsWithIt := slices.ContainsFunc(p.Config.Services, func(s types.ServiceConfig) bool { return p.runningOption(&s, record.name, option) == value })
			if exists && value != "" && record.options[option] == "" && runsWithIt {
				p.warn("volume %s lacks the option %s, which the file names: to turn it on again, run skep volume update %[1]s -o %[2]s=%[3]s", record.name, option, value)
			}
		}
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
		lines = append(lines, fmt.Sprintf("%s: %s at %s %s", m.service.Name, p.key(m.source), plain(m.target), reporter{p}.outcome(m)))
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

// outcome returns the end of a mount's line.
func (p reporter) outcome(m *mount) string {
	switch {
	case m.kind == asFiles && !m.readOnly && p.Folders[m.source].As == "" && m.guess() == asVolume:
		return "travels with the stack, read-only (" + m.tree.size.describe() + "), as before: x-skep with as: volume makes it writable"
	case m.kind == asFiles:
		return "travels with the stack, read-only (" + m.tree.size.describe() + ")"
	case m.kind == asBind && len(m.nodes) == 0:
		return "is a bind mount of " + m.nodePath + ", which no node has"
	case m.kind == asBind:
		return "is a bind mount of " + m.nodePath + " on " + names(m.nodes)
	}
	v := m.volume
	is := "is"
	if m.source != v.source {
		is = "is in"
	}
	switch {
	case v.local:
		return is + " the local volume " + v.name + " of each node"
	case v.from != nil:
		return is + " the new volume " + v.name + ", which gets the files of " + v.from.path + " on " + v.from.node.name
	case v.filled:
		return is + " the volume " + v.name + v.news()
	case v.size.files == 0:
		return is + " the new, empty volume " + v.name
	case v.comparison == arrives:
		return is + " the new volume " + v.name + ", which follows your edits until a task writes to it (" + v.size.describe() + ")"
	}
	return is + " the new volume " + v.name + ", which is filled once from here (" + v.size.describe() + ")"
}

// news says whether the local files reach a volume that was filled by an earlier deployment.
func (v *volume) news() string {
	switch v.comparison {
	case arrives:
		return ", which gets your edits"
	case unedited:
		return ", which has been given these files"
	case notCompared:
		if v.obstacle != nil {
			return fmt.Sprintf(", which keeps its files, because those here cannot be read: %v", v.obstacle)
		}
	case unknown:
		return ""
	case written, tooLarge:
	}
	return ", which keeps its own files"
}
