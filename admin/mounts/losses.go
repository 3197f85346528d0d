package mounts

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/convert"
	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/compose"
	"skep/admin/release"
	"skep/exec/filetree"
	"skep/store/labelspec"
	"skep/store/object"
)

// A small change to a Compose file, such as renaming a folder or a volume, can make a service start with an empty
// directory while its data lies unused elsewhere. Package release finds the mounts whose place changes, and this file
// works out whether the former place really has something.

// outline returns a spec with only the name, the image and the mounts of a service, which is all that
// [release.Succession] compares. It reflects the project's current state, before or after [Rewrite].
func outline(p *compose.Project, s *types.ServiceConfig) *swarm.ServiceSpec {
	c := &swarm.ContainerSpec{}
	for _, v := range s.Volumes {
		m := mount.Mount{Type: mount.Type(v.Type), Source: v.Source, Target: v.Target, ReadOnly: v.ReadOnly}
		if m.Type == mount.TypeVolume && v.Source != "" {
			m.Source = VolumeOf(p, v)
			m.VolumeOptions = &mount.VolumeOptions{Subpath: cmp.Or(v.Volume, &types.ServiceVolumeVolume{}).Subpath}
		}
		c.Mounts = append(c.Mounts, m)
	}
	labels := map[string]string{convert.LabelImage: s.Image, convert.LabelNamespace: p.Name, labelspec.Anywhere: s.Deploy.Labels[labelspec.Anywhere]}
	return &swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: p.Name + "_" + s.Name, Labels: labels},
		TaskTemplate: swarm.TaskSpec{ContainerSpec: c},
	}
}

// VolumeOf returns the name that the volume of a mount has in the swarm. It may be a template.
func VolumeOf(p *compose.Project, m types.ServiceVolumeConfig) string {
	return cmp.Or(p.Config.Volumes[m.Source].Name, p.Name+"_"+m.Source)
}

// succession pairs the deployed services with those of the file.
func succession(in Input) release.Succession {
	change := release.Succession{Stack: in.Project.Name, Running: in.Swarm.Services, Volumes: map[string]map[string]string{}}
	for name, v := range in.Swarm.Volumes {
		change.Volumes[name] = v.Labels
	}
	for _, s := range services(in.Project) {
		change.Wanted = append(change.Wanted, *outline(in.Project, s))
	}
	return change
}

// Content says what a place has.
type Content int

// The contents of a place. One that cannot be inspected counts as having data.
const (
	HasData Content = iota
	// HasSentFiles means only files that a checkout has, too.
	HasSentFiles
	HasNothing
)

// Losses describes each mount at which a service would lose its data, or get nothing in place of its files. The
// project must have been rewritten. inspect is called for swarm volumes that tasks may have used.
func Losses(in Input, p Plan, inspect func(volume string) Content) (losses []string) {
	for _, l := range succession(in).Losses() {
		if slices.ContainsFunc(p.Folders, func(v *Folder) bool { return v.takesOver(l) }) {
			continue
		}
		emptied := slices.ContainsFunc(p.Paths, func(m *Path) bool { return m.Service.Name == l.Service && m.Target == l.Target && m.isEmpty() })
		has := in.Swarm.contentAt(l.Before, inspect)
		losesSentFiles := has == HasSentFiles && emptied
		if has == HasData || losesSentFiles {
			losses = append(losses, plain(l.String())+remark(l, in.Swarm.Volumes[l.Before.Volume])+upgradeHint(in, l))
		}
	}
	for _, m := range p.Paths {
		hadFiles := m.Earlier.As == object.MountFiles && !m.Earlier.Empty
		getsNewVolume := m.Folder != nil && !m.Folder.Exists && m.Folder.From == nil
		// No running service shows this folder, as after the stack was removed.
		leavesFolder := !m.isBound() && len(m.formerNodes(in.Swarm)) > 0 && getsNewVolume
		switch {
		case hadFiles && m.isEmpty():
			losses = append(losses, fmt.Sprintf("%s has files at %s, and would get an empty directory there, because %s is missing or empty", m.Service.Name, plain(m.Target), m.Key))
		case len(m.Lacking) > 0:
			losses = append(losses, fmt.Sprintf("%s has files at %s that git ignores and that are missing from %s in this checkout: %s", m.Service.Name, plain(m.Target), m.Key, filetree.Some(m.Lacking)))
		case leavesFolder:
			losses = append(losses, fmt.Sprintf("%s had its data at %s in %s on %s, and would get volume %s there instead of that directory", m.Service.Name, plain(m.Target), m.Earlier.Data, names(m.Nodes), m.Folder.Name))
		}
	}
	return losses
}

// takesOver reports whether the node's folder that a service leaves will be copied into this volume.
func (v *Folder) takesOver(l release.Loss) bool {
	copiesFromNode := v.From != nil && v.Name == l.Now.Volume && l.Before.Volume == ""
	return copiesFromNode && (v.File || l.Before.Path == path.Join(v.From.Path, l.Now.Path))
}

func (s *Swarm) contentAt(at object.Place, inspect func(volume string) Content) Content {
	switch record := s.Volumes[at.Volume]; {
	case at.Volume == "":
		return s.contentOnNodes(at.Path)
	case !record.Exists, !record.Filled && record.Takes(): // a local volume, or one that stands for a node's folder
		return HasData
	case !record.Filled, record.Homeless: // no task has started with it
		return HasNothing
	}
	return inspect(at.Volume)
}

func (s *Swarm) contentOnNodes(name string) Content {
	has := HasNothing
	for _, n := range s.Nodes {
		switch {
		case slices.Contains(n.Paths.Files, name) && !filetree.IsState(name):
			has = HasSentFiles
		case !n.Answered, n.Has(name) && !slices.Contains(n.Paths.Empty, name):
			return HasData
		}
	}
	return has
}

// remark returns a hint to append to the description of a loss, or "".
func remark(l release.Loss, before Record) string {
	hasBackups, hasCopies := before.Options["backup"] != "", cmp.Or(before.Options["copies"], "1") != "1"
	switch {
	case l.MovedTo != "", l.Now == object.Place{}, l.Now.Volume == l.Before.Volume: // the description says it all
	case l.Before.Volume == "":
		return " (a bind-mounted directory is copied into its new volume only if an admin deploys, and only from a single node that is up and runs this version of Skep)"
	case hasBackups && hasCopies:
		return ", which does not inherit the options backup and copies"
	case hasBackups:
		return ", which does not inherit the option backup"
	case hasCopies:
		return ", which does not inherit the option copies"
	}
	return ""
}

// upgradeHint is for a user who changes PostgreSQL's mount, as a new major version requires. The refusal's own remedy,
// --allow-empty, would start an empty database.
func upgradeHint(in Input, l release.Loss) string {
	if in.AllowEmpty || !strings.HasPrefix(l.Target, "/var/lib/postgresql") {
		return ""
	}
	return " (to upgrade PostgreSQL, follow docs/postgres-recipes.md)"
}
