package folders

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/convert"
	"github.com/docker/cli/cli/compose/types"
	mounttypes "github.com/moby/moby/api/types/mount"

	"skep/exec/filetree"
	"skep/store/datapath"
)

// place is where a mount has its data: a volume and the path in it, or a path of nodes.
type place struct{ volume, path string }

func (at place) String() string {
	switch {
	case at.volume == "":
		return at.path + " on a node"
	case at.path == "":
		return "volume " + at.volume
	}
	return at.path + " in volume " + at.volume
}

// placeOf returns the place of a running mount. It is zero for one that keeps no data.
func placeOf(m mounttypes.Mount) place {
	switch {
	case m.Type == mounttypes.TypeBind && datapath.Is(m.Source):
		return place{path: path.Clean(m.Source)}
	case m.Type == mounttypes.TypeVolume:
		return place{m.Source, cmp.Or(m.VolumeOptions, &mounttypes.VolumeOptions{}).Subpath}
	}
	return place{}
}

// placeAt returns the place of a service's mount at a target, after the project has been rewritten.
func (p *Plan) placeAt(s *types.ServiceConfig, target string) place {
	i := slices.IndexFunc(s.Volumes, func(v types.ServiceVolumeConfig) bool { return path.Clean(v.Target) == path.Clean(target) })
	if i < 0 {
		return place{}
	}
	switch v := s.Volumes[i]; {
	case v.Type == "bind":
		return place{path: path.Clean(v.Source)}
	case v.Type == "volume" && v.Source != "":
		return place{cmp.Or(p.Config.Volumes[v.Source].Name, p.Name+"_"+v.Source), cmp.Or(v.Volume, &types.ServiceVolumeVolume{}).Subpath}
	}
	return place{}
}

// formerMounts returns the mounts that a service runs with. A new one may be a service under another name:
// it has those of the services with its image that the file has lost, at the targets that it has, too.
func (p *Plan) formerMounts(s *types.ServiceConfig) (mounts []mounttypes.Mount) {
	if _, runs := p.swarm.services[p.Name+"_"+s.Name]; runs {
		return p.swarm.container(p.Name, s.Name).Mounts
	}
	for _, name := range p.strangers() {
		spec := p.swarm.services[name]
		if spec.TaskTemplate.ContainerSpec == nil || !p.hasImageOf(s, name) {
			continue
		}
		for _, was := range spec.TaskTemplate.ContainerSpec.Mounts {
			if slices.ContainsFunc(s.Volumes, func(v types.ServiceVolumeConfig) bool { return v.Target == was.Target }) {
				mounts = append(mounts, was)
			}
		}
	}
	return mounts
}

// hasImageOf reports whether a service of the file has the image of a running one. An image that is built
// without a name is called STACK-SERVICE, so it is renamed with its service.
func (p *Plan) hasImageOf(s *types.ServiceConfig, running string) bool {
	was, is := repository(p.swarm.services[running].Labels[convert.LabelImage]), repository(s.Image)
	former := strings.TrimPrefix(running, p.Name+"_")
	return was == is || strings.EqualFold(was, p.Name+"-"+former) && strings.EqualFold(is, p.Name+"-"+s.Name)
}

// repository returns the name of an image without tag and digest.
func repository(image string) string {
	name, _, _ := strings.Cut(image, "@")
	dir, last := path.Split(name)
	last, _, _ = strings.Cut(last, ":")
	return dir + last
}

// dataCheck is the part of a plan that finds the data which services would lose sight of.
type dataCheck struct{ *Plan }

// checkData refuses a deployment after which a service would not find its data where it has it now.
func (p dataCheck) checkData(ctx context.Context) error {
	var losses []string
	for i := range p.Config.Services {
		s := &p.Config.Services[i]
		for _, was := range p.formerMounts(s) {
			before, now := placeOf(was), p.placeAt(s, was.Target)
			// A service may stop reading a volume, and what it reads of a node is not its data.
			onlyRead := was.ReadOnly && (before.volume == "" || now == place{})
			if before == (place{}) || before == now || onlyRead || p.isTaken(before, now) || !p.hasData(ctx, before) {
				continue
			}
			losses = append(losses, fmt.Sprintf("%s has its data at %s in %s, and %s", s.Name, plain(was.Target), before, p.instead(s, was.Target, before)))
		}
	}
	if len(losses) > 0 && !p.AllowEmpty {
		return fmt.Errorf("nothing is deployed, because a service would start without its data: %s. Mount it as before, or give --allow-empty, which leaves the data where it is",
			strings.Join(losses, "; "))
	}
	for _, loss := range losses {
		p.warn("%s. The data stays where it is", loss)
	}
	return nil
}

// isTaken reports whether the files of a node's folder will be in a volume, at the right place.
func (p dataCheck) isTaken(before, now place) bool {
	return slices.ContainsFunc(p.volumes, func(v *volume) bool {
		return v.from != nil && v.name == now.volume && before.volume == "" && (v.file || before.path == path.Join(v.from.path, now.path))
	})
}

// hasData reports whether tasks may have written to a place. What cannot be looked into may have data.
func (p dataCheck) hasData(ctx context.Context, at place) bool {
	if at.volume == "" {
		return slices.ContainsFunc(p.swarm.nodes, func(n *node) bool {
			setting := n.files[at.path] && !isState(path.Base(at.path))
			return !n.answered || n.has[at.path] && !n.empty[at.path] && !setting
		})
	}
	record, ofSwarm := p.swarm.records[at.volume]
	switch {
	case !ofSwarm:
		return true
	case !record.filled:
		return record.takes()
	case record.homeless:
		return false
	}
	state, err := p.stateOf(ctx, at.volume, "")
	return err != nil || !state.Unwritten() && state.Version != filetree.Version(nil)
}

// instead says what a service would have at a target.
func (p dataCheck) instead(s *types.ServiceConfig, target string, before place) string {
	now := p.placeAt(s, target)
	if i := slices.IndexFunc(s.Volumes, func(v types.ServiceVolumeConfig) bool { return p.placeAt(s, v.Target) == before }); i >= 0 {
		return "would have it at " + plain(s.Volumes[i].Target)
	}
	switch {
	case now == place{}:
		return "would no longer mount that"
	case before.volume == "" && now.volume != "":
		return fmt.Sprintf("would get %s there (a new volume takes over the folder that it stands for only in an admin's deployment, "+
			"from a single node that is up and runs this version)", now)
	}
	if kept := p.swarm.records[before.volume].protection(); kept != "" && now.volume != before.volume {
		return fmt.Sprintf("would get %s there, which does not inherit %s", now, kept)
	}
	return fmt.Sprintf("would get %s there", now)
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
