package mounts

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

// Rewrite puts a plan into the project's services, volumes, secrets and warnings, so that the rest of the deploy sees
// an ordinary stack file.
func Rewrite(in Input, p Plan) {
	c := in.Project.Config
	shared := sharings(in, p)
	c.Volumes, c.Secrets = orNew(c.Volumes), orNew(c.Secrets)
	for _, v := range p.Folders {
		config := types.VolumeConfig{Name: v.Name}
		if !v.Local {
			config.Driver, config.DriverOpts, config.Labels = object.VolumeDriver, v.DriverOptions, v.PathLabels()
		}
		c.Volumes[v.Name] = config
	}
	for _, v := range p.Named {
		if config := v.config; v.As == object.MountVolume {
			config.Driver = "" // a mount that names the local driver would not get this volume
			c.Volumes[v.key] = config
		}
	}
	for _, h := range p.HostPaths {
		h.rewrite()
	}
	for _, s := range services(in.Project) {
		rewritePaths(c, s, p.Paths)
		addVersions(c, s, p.Folders)
		addPartners(in, s, shared)
		for _, constraint := range p.constraints(in.Swarm, s) {
			if !slices.Contains(s.Deploy.Placement.Constraints, constraint) {
				s.Deploy.Placement.Constraints = append(s.Deploy.Placement.Constraints, constraint)
			}
		}
	}
	p.OneNode.rewrite(in)
	if in.Swarm.Restricted && in.Project.Specification {
		// The nodes cannot be asked for their paths, so these mounts keep what an admin's deploy made of them.
		in.Project.Warnings = append(in.Project.Warnings, in.Project.KeepNodePaths(in.Swarm.Services)...)
	}
	rewriteWarnings(in, p)
}

func orNew[M ~map[string]V, V any](m M) M {
	if m == nil {
		return M{}
	}
	return m
}

// SetLabel gives the container of a service a label.
func SetLabel(s *types.ServiceConfig, key, value string) {
	s.Labels = orNew(s.Labels)
	s.Labels[key] = value
}

// plain returns a mount's target without the escaping of "{{". The swarm expands the target of a mount as a
// template, so package compose escapes it, but it does not expand the target of a secret.
func plain(target string) string { return strings.ReplaceAll(target, `{{"{{"}}`, "{{") }

func indexOfMount(s *types.ServiceConfig, target string) int {
	return slices.IndexFunc(s.Volumes, func(v types.ServiceVolumeConfig) bool { return path.Clean(v.Target) == path.Clean(target) })
}

// rewritePaths replaces one service's mounts of the project's paths.
func rewritePaths(c *types.Config, s *types.ServiceConfig, paths []*Path) {
	var fileTargets []string
	for _, m := range paths {
		switch i := indexOfMount(s, m.Target); {
		case m.Service != s:
			continue
		case m.As == object.MountVolume:
			s.Volumes[i] = m.Folder.mount(m.Source, m.Target, m.ReadOnly)
		case m.As == object.MountFiles:
			s.Volumes = slices.Delete(s.Volumes, i, i+1)
			fileTargets = append(fileTargets, plain(m.Target))
			addParts(c, s, plain(m.Target), m.Parts)
		case filepath.ToSlash(m.Source) != m.NodePath:
			s.Volumes[i].Source = m.NodePath
		}
		for _, v := range m.Inner {
			if target := path.Join(m.Target, Below(v.Source, m.Source)); indexOfMount(s, target) < 0 {
				s.Volumes = append(s.Volumes, v.mount(v.Source, target, m.ReadOnly || m.As == object.MountFiles))
			}
		}
	}
	if len(fileTargets) > 0 {
		list, _ := json.Marshal(fileTargets) //nolint:errchkjson // texts cannot fail
		SetLabel(s, labelspec.Files, string(list))
	}
}

// mount returns the mount of the volume, or of a part of it, that replaces a bind mount of source. It sets NoCopy
// because a bind mount does not get the image's files at the target either.
func (v *Folder) mount(source, target string, readOnly bool) types.ServiceVolumeConfig {
	return types.ServiceVolumeConfig{
		Type: "volume", Source: v.Name, Target: target, ReadOnly: readOnly,
		Volume: &types.ServiceVolumeVolume{NoCopy: true, Subpath: v.Subpath(source)},
	}
}

// addParts gives a service the secrets with the packed files for a target. They are declared as external, because the
// client that packs them creates them.
func addParts(c *types.Config, s *types.ServiceConfig, target string, parts []string) {
	for i, name := range parts {
		c.Secrets[name] = types.SecretConfig{Name: name, External: types.External{External: true}}
		s.Secrets = append(s.Secrets, types.ServiceSecretConfig{Source: name, Target: filetree.PartTarget(target, i)})
	}
}

// addVersions adds the label and the secrets for the versions of folders that a service carries.
func addVersions(c *types.Config, s *types.ServiceConfig, folders []*Folder) {
	var items []string
	for _, v := range folders {
		if carried, ok := v.Carried[s]; ok {
			items = append(items, v.Name+"="+carried.ID)
			addParts(c, s, filetree.VersionTarget(v.Name), carried.Parts)
		}
	}
	if len(items) > 0 {
		SetLabel(s, labelspec.Versions, strings.Join(slices.Sorted(slices.Values(items)), ","))
	}
}
