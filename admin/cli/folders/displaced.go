package folders

import (
	"cmp"
	"context"
	"path"
	"slices"

	"github.com/docker/cli/cli/compose/convert"
	"github.com/docker/cli/cli/compose/types"
	mounttypes "github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/release"
	"skep/exec/filetree"
)

// A small change to a Compose file, such as renaming a folder or a volume, can make a service start with an empty
// directory while its data lies unused elsewhere. This file refuses such a deployment. Package release finds the
// mounts whose place changes (a "loss"), and the code here works out whether the former place really has data.

// outline returns a spec with only the name, the image and the mounts of a service, which is all that
// [release.Succession] compares. It reflects the project's current state, before or after [Plan.rewrite].
func (p Project) outline(s *types.ServiceConfig) *swarm.ServiceSpec {
	c := &swarm.ContainerSpec{}
	for _, v := range s.Volumes {
		m := mounttypes.Mount{Type: mounttypes.Type(v.Type), Source: v.Source, Target: v.Target}
		if m.Type == mounttypes.TypeVolume && v.Source != "" {
			m.Source = cmp.Or(p.Config.Volumes[v.Source].Name, p.Name+"_"+v.Source)
			m.VolumeOptions = &mounttypes.VolumeOptions{Subpath: cmp.Or(v.Volume, &types.ServiceVolumeVolume{}).Subpath}
		}
		c.Mounts = append(c.Mounts, m)
	}
	return &swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: p.Name + "_" + s.Name, Labels: map[string]string{convert.LabelImage: s.Image}},
		TaskTemplate: swarm.TaskSpec{ContainerSpec: c},
	}
}

// succession pairs the deployed services with those of the file.
func (p *Plan) succession() release.Succession {
	change := release.Succession{Stack: p.Name, Running: p.swarm.services}
	for i := range p.Config.Services {
		change.Wanted = append(change.Wanted, *p.outline(&p.Config.Services[i]))
	}
	return change
}

// placeAt returns the place of a service's mount at a target, after the project has been rewritten.
func (p *Plan) placeAt(s *types.ServiceConfig, target string) release.Place {
	return release.PlaceAt(p.outline(s), target)
}

// formerMounts returns the mounts of the deployed service, even if the file has renamed that service.
func (p *Plan) formerMounts(s *types.ServiceConfig) []mounttypes.Mount {
	return p.succession().FormerMounts(p.outline(s))
}

// dataCheck groups the methods of a plan that look for data which services would no longer find.
type dataCheck struct{ *Plan }

// checkData refuses a deployment after which a service would not find its data where it has it now.
func (p dataCheck) checkData(ctx context.Context) error {
	var losses []string
	for _, l := range p.succession().Losses() {
		if !p.isTaken(l.Before, l.Now) && p.hasData(ctx, l.Before) {
			losses = append(losses, plain(l.String())+p.remark(l))
		}
	}
	if len(losses) > 0 && !p.AllowEmpty {
		return release.RefuseLosses(losses, "give --allow-empty")
	}
	for _, loss := range losses {
		p.warn("%s. The data stays where it is", loss)
	}
	return nil
}

// isTaken reports whether the node's folder at before will be copied into the volume at now, so that the service
// keeps its files (see take.go).
func (p dataCheck) isTaken(before, now release.Place) bool {
	return slices.ContainsFunc(p.volumes, func(v *volume) bool {
		copiesFromNode := v.from != nil && v.name == now.Volume && before.Volume == ""
		return copiesFromNode && (v.file || before.Path == path.Join(v.from.path, now.Path))
	})
}

// hasData reports whether tasks may have written to a place. A place that cannot be inspected counts as having data.
func (p dataCheck) hasData(ctx context.Context, at release.Place) bool {
	if at.Volume == "" {
		return slices.ContainsFunc(p.swarm.nodes, func(n *node) bool {
			isConfigFile := n.files[at.Path] && !isState(path.Base(at.Path))
			hasContent := n.has[at.Path] && !n.empty[at.Path]
			return !n.answered || hasContent && !isConfigFile
		})
	}
	record, ofSwarm := p.swarm.records[at.Volume]
	switch {
	case !ofSwarm: // only a volume of the swarm has a home to ask
		return true
	case !record.filled: // its tasks still wait, so the only data is in a node's folder that it is to copy
		return record.takes()
	case record.homeless: // no node has it yet, so no task has written to it
		return false
	}
	state, err := p.stateOf(ctx, at.Volume, "")
	if err != nil {
		return true
	}
	emptyVersion := filetree.Version(nil)
	return !state.Unwritten() && state.Version != emptyVersion
}

// remark returns a hint to append to the description of a loss, or "".
func (p dataCheck) remark(l release.Loss) string {
	protection := p.swarm.records[l.Before.Volume].protection()
	switch {
	case l.MovedTo != "", l.Now == release.Place{}: // the mount was moved or dropped, which the description says
	case l.Before.Volume == "" && l.Now.Volume != "":
		return " (a new volume takes over the folder that it stands for only in an admin's deployment, from a single node that is up and runs this version)"
	case protection != "" && l.Now.Volume != l.Before.Volume:
		return ", which does not inherit " + protection
	}
	return ""
}

// protection names the options that protect a volume's data, or returns "".
func (v swarmVolume) protection() string {
	hasBackups, hasCopies := v.options["backup"] != "", cmp.Or(v.options["copies"], "1") != "1"
	switch {
	case hasBackups && hasCopies:
		return "the options backup and copies"
	case hasBackups:
		return "the option backup"
	case hasCopies:
		return "the option copies"
	}
	return ""
}
