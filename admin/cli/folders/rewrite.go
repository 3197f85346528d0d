package folders

import (
	"encoding/json"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"

	"skep/exec/filetree"
	"skep/store/labelspec"
	"skep/store/object"
)

// Once the plan is decided, the Compose project is changed in place, so that the rest of the deployment sees an
// ordinary stack file. A bind mount of a local path becomes a mount of a volume, a set of secrets with the packed
// files (its "parts"), or a bind mount of the path on the nodes.

// rewrite puts the plan into the project's services, volumes, secrets and warnings.
func (p *Plan) rewrite() {
	c := p.Config
	sharings := sharer{p}.sharings()
	c.Volumes, c.Secrets = orNew(c.Volumes), orNew(c.Secrets)
	for _, v := range p.volumes {
		config := types.VolumeConfig{Name: v.name}
		if !v.local {
			config.Driver, config.DriverOpts, config.Labels = object.VolumeDriver, v.options, p.labels(v)
		}
		c.Volumes[v.name] = config
	}
	for _, v := range p.named {
		if v.ofSwarm {
			v.config.Driver = "" // a mount that names the local driver would not get this volume
			c.Volumes[v.key] = v.config
		}
	}
	for i := range c.Services {
		p.rewriteService(&c.Services[i])
		versioner{p}.addVersions(&c.Services[i])
		sharer{p}.addPartners(&c.Services[i], sharings)
		if p.swarm.allHaveVersions {
			addJobInputs(&c.Services[i], p.mounts)
		}
	}
	reporter{p}.rewriteWarnings()
}

func orNew[M ~map[string]V, V any](m M) M {
	if m == nil {
		return M{}
	}
	return m
}

// labels returns the label that records which of the project's paths a volume stands for.
func (p *Plan) labels(v *volume) map[string]string {
	if v.file {
		return map[string]string{labelspec.File: p.key(v.source)}
	}
	return map[string]string{labelspec.Folder: p.key(v.source)}
}

// plain returns a mount's target without the escaping of "{{". The swarm expands the target of a mount as a
// template, so package compose escapes it, but it does not expand the target of a secret.
func plain(target string) string { return strings.ReplaceAll(target, `{{"{{"}}`, "{{") }

// rewriteService replaces the bind mounts of one service, and adds the constraints that keep it on the nodes with
// its data.
func (p *Plan) rewriteService(s *types.ServiceConfig) {
	var fileTargets []string
	for _, m := range p.mounts {
		if m.service != s {
			continue
		}
		i := slices.IndexFunc(s.Volumes, func(v types.ServiceVolumeConfig) bool { return v.Target == m.target })
		switch m.kind {
		case asBind:
			if filepath.ToSlash(m.source) != m.nodePath {
				s.Volumes[i].Source = m.nodePath
			}
			continue
		case asVolume:
			s.Volumes[i] = m.volume.mount(m.source, m.target, m.readOnly)
		case asFiles:
			s.Volumes = slices.Delete(s.Volumes, i, i+1)
			fileTargets = append(fileTargets, plain(m.target))
			p.addParts(s, plain(m.target), m.tree.parts)
		}
		p.addInner(m)
	}
	if len(fileTargets) > 0 {
		list, _ := json.Marshal(fileTargets) //nolint:errchkjson // texts cannot fail
		s.Labels = orNew(s.Labels)
		s.Labels[labelspec.Files] = string(list)
	}
	for _, c := range p.constraints(s) {
		if !slices.Contains(s.Deploy.Placement.Constraints, c) {
			s.Deploy.Placement.Constraints = append(s.Deploy.Placement.Constraints, c)
		}
	}
}

// subpath returns the path within the volume that corresponds to a local path.
func (v *volume) subpath(source string) string {
	if v.file {
		return filepath.Base(v.source)
	}
	return below(source, v.source)
}

// mount returns the mount of the volume, or of a part of it, that replaces a bind mount of source. It sets NoCopy
// because a bind mount does not get the image's files at the target either.
func (v *volume) mount(source, target string, readOnly bool) types.ServiceVolumeConfig {
	return types.ServiceVolumeConfig{
		Type: "volume", Source: v.name, Target: target, ReadOnly: readOnly,
		Volume: &types.ServiceVolumeVolume{NoCopy: true, Subpath: v.subpath(source)},
	}
}

// addParts gives a service the secrets with the packed files for a target. They are declared as external, because
// [Plan.Send] creates them.
func (p *Plan) addParts(s *types.ServiceConfig, target string, parts []part) {
	for i, each := range parts {
		p.Config.Secrets[each.name] = types.SecretConfig{Name: each.name, External: types.External{External: true}}
		s.Secrets = append(s.Secrets, types.ServiceSecretConfig{Source: each.name, Target: filetree.PartTarget(target, i)})
	}
}

// addInner mounts the volumes that stand for paths within a mount, so that the service sees their present data
// there.
func (p *Plan) addInner(m *mount) {
	for _, v := range p.inner(m.source) {
		target := path.Join(m.target, below(v.source, m.source))
		if !slices.ContainsFunc(m.service.Volumes, func(o types.ServiceVolumeConfig) bool { return path.Clean(o.Target) == target }) {
			m.service.Volumes = append(m.service.Volumes, v.mount(v.source, target, m.readOnly || m.kind == asFiles))
		}
	}
}
