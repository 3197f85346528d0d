package mounts

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/docker/cli/cli/compose/types"

	"skep/admin/api"
	"skep/exec/filetree"
	"skep/store/labelspec"
	"skep/store/object"
)

// Mounts can be nested, such as ./data and ./data/db, and under Compose they then see the same files. So each mount is
// first judged alone, by the table, and is then joined to the volume that contains its path, if there is one.

// Folder is a volume that stands for a folder of the project, or for one file.
type Folder struct {
	Record
	Name, Source, Key string
	File              bool
	// Local is set if each node has its own volume of this name, for a global service.
	Local bool
	// DriverOptions are those that its mounts give it.
	DriverOptions map[string]string
	// From is set if its first files come from a node's folder, and not from the checkout.
	From *Origin
	// Mounts show the volume, or a part of it. Inner are the other volumes below Source.
	Mounts []*Path
	Inner  []*Folder
	// Carried has the version of the folder in the spec of each service. It is the running one, until the client
	// replaces it. The client also describes the edits and the size of the first files, for messages.
	Carried     map[*types.ServiceConfig]Version
	Edits, Size string
}

// Version is a version of a folder: its hash, and the secrets with its files. An empty folder has no parts.
type Version struct {
	ID    string
	Parts []string
}

// volumeName returns the name of the volume for a path, given the path's key.
func volumeName(stack, key string) string { return object.NameForPath(stack+"_dir", key) }

// folderFor returns the volume that stands for exactly the path of a mount. The swarm may have it already.
func folderFor(s *Swarm, m *Path) *Folder {
	name := volumeName(s.Stack, m.Key)
	runsAsFile := object.PlaceOf(m.running) == object.Place{Volume: name, Path: filepath.Base(m.Source)}
	labelledAsFile := s.Volumes[name].Labels[labelspec.File] != ""
	staysFile := runsAsFile && !m.Here.HasFiles()
	isFile := m.Here.IsFile() || labelledAsFile || staysFile
	return &Folder{Record: s.Volumes[name], Name: name, Source: m.Source, Key: m.Key, File: isFile}
}

// existingFolders returns the volumes that earlier deploys have made for the project's paths.
func existingFolders(in Input, paths []*Path) (list []*Folder) {
	s := in.Swarm
	for _, name := range slices.Sorted(maps.Keys(s.Volumes)) {
		record := s.Volumes[name]
		// A restored volume has no labels, so a volume is also recognised by its name.
		i := slices.IndexFunc(paths, func(m *Path) bool { return volumeName(s.Stack, m.Key) == name })
		wasSentAsFiles := i >= 0 && paths[i].Earlier.As == object.MountFiles
		mistakenForFolder := i >= 0 && record.Labels[labelspec.Folder] != "" && paths[i].Here.IsFile()
		switch key := record.key(); {
		case wasSentAsFiles || mistakenForFolder:
			// The volume is left over, typically from a deploy that lacked a file and so took it for a folder.
		case i >= 0:
			list = append(list, folderFor(s, paths[i]))
		case key != "" && record.Labels[api.StackLabel] == s.Stack:
			list = append(list, &Folder{Record: record, Name: name, Source: in.Checkout.sourceOf(key), Key: key, File: record.Labels[labelspec.File] != ""})
		}
	}
	return list
}

// innermost returns the innermost volume that has a path, or nil.
func innermost(folders []*Folder, source string) (inner *Folder) {
	for _, v := range folders {
		isDeeper := inner == nil || Within(v.Source, inner.Source)
		if Within(source, v.Source) && isDeeper {
			inner = v
		}
	}
	return inner
}

// foldersBelow returns the volumes that stand for paths below source.
func foldersBelow(folders []*Folder, source string) []*Folder {
	return slices.DeleteFunc(slices.Clone(folders), func(v *Folder) bool { return v.Source == source || !Within(v.Source, source) })
}

// arrangeFolders attaches the mounts to volumes, and returns those that are used. The others stay in the swarm, with
// their data.
func arrangeFolders(in Input, paths []*Path, existing []*Folder) (used []*Folder, err error) {
	all := withNewFolders(in.Swarm, paths, existing)
	for _, v := range all {
		if v.From, err = findOrigin(in, paths, v); err != nil {
			return nil, err
		}
		if v.From != nil && !v.Exists {
			v.File = slices.Contains(v.From.Node.Paths.Files, v.From.Path)
		}
	}
	for _, m := range paths {
		if v := innermost(all, m.Source); v != nil && m.joins(v, in.Checkout.Dir) {
			m.As, m.Folder = object.MountVolume, v
		}
		if m.As != object.MountBind {
			m.Inner = foldersBelow(all, m.Source)
		}
	}
	for _, v := range all {
		v.Mounts = slices.DeleteFunc(slices.Clone(paths), func(m *Path) bool { return m.Folder != v && !slices.Contains(m.Inner, v) })
		if len(v.Mounts) > 0 {
			used = append(used, v)
		}
	}
	for _, v := range used {
		v.Inner = foldersBelow(used, v.Source)
		v.Carried = v.runningVersions(in.Swarm)
		if err = v.setOptions(in); err != nil {
			return nil, err
		}
	}
	return used, nil
}

// withNewFolders adds a volume for each mount that needs one, and whose path is not within another. A path that the
// user has named under x-skep gets its own volume even then, unless the outer volume already exists.
func withNewFolders(s *Swarm, paths []*Path, all []*Folder) []*Folder {
	outerFirst := func(a, b *Path) int { return cmp.Compare(a.Source, b.Source) }
	for _, m := range slices.SortedStableFunc(slices.Values(paths), outerFirst) {
		outer := innermost(all, m.Source)
		// An outer volume that exists may have data at this path, which a new volume would hide.
		insideNewVolume := outer != nil && outer.Source != m.Source && !outer.Exists
		splitsOff := insideNewVolume && m.chosen != ""
		needsOwn := outer == nil || splitsOff
		if m.As == object.MountVolume && needsOwn {
			all = append(all, folderFor(s, m))
		}
	}
	return all
}

// joins reports whether a mount shows a part of the volume that contains its path, so that a service which only reads
// the path sees what other services write there.
func (m *Path) joins(v *Folder, project string) bool {
	switch {
	case m.As == object.MountVolume:
		return true
	case m.chosen != "":
		return false
	case m.As == object.MountBind: // its data is on a node, so it joins only a volume that copies that node's folder
		return v.From != nil
	}
	// A volume for the whole project contains every path of it. That does not mean that a service
	// writes to the configuration files in it, so their mounts stay read-only files.
	hasFiles := m.Here.Exists || m.Earlier.As == object.MountFiles
	return !hasFiles || !Within(project, v.Source) || m.Source == v.Source
}

// Services returns the services that mount the volume, or a part of it.
func (v *Folder) Services() (list []*types.ServiceConfig) {
	for _, m := range v.Mounts {
		if !slices.Contains(list, m.Service) {
			list = append(list, m.Service)
		}
	}
	return list
}

func (v *Folder) runningVersions(swarm *Swarm) map[*types.ServiceConfig]Version {
	all := map[*types.ServiceConfig]Version{}
	for _, s := range v.Services() {
		ids, _ := labelspec.FolderVersions(swarm.Container(s).Labels) // the swarm has checked it
		if id := ids[v.Name]; id != "" {
			all[s] = Version{ID: id, Parts: swarm.Parts(swarm.NameOf(s), filetree.VersionTarget(v.Name))}
		}
	}
	return all
}

// setOptions sets the driver options of a volume from x-skep, or makes the volume local.
func (v *Folder) setOptions(in Input) error {
	for _, m := range v.Mounts {
		isSubpath := m.Folder == v && m.Source != v.Source
		if settings := in.Project.Folders[m.Source]; isSubpath && len(settings.Options) > 0 {
			return fmt.Errorf("%s: this path is stored in the volume of %s: set the options for that parent path instead", settings.Place, v.Key)
		}
	}
	options := in.Project.Folders[v.Source].Options
	wasLocal := slices.ContainsFunc(v.Mounts, func(m *Path) bool { return m.Earlier.As == object.MountLocal && m.Earlier.Data == v.Name })
	// A swarm volume is on one node, so for a global service each node gets an empty local volume instead.
	if i := slices.IndexFunc(v.Services(), isGlobal); i >= 0 {
		needsFiles := slices.ContainsFunc(v.Mounts, func(m *Path) bool {
			isSubpath := m.Source != v.Source
			bringsFiles := m.Here.HasFiles() && !wasLocal
			return m.Folder == v && (isSubpath || bringsFiles)
		})
		mayHaveData := v.Exists || v.From != nil || needsFiles
		if mayHaveData || len(options) > 0 {
			return fmt.Errorf("the global service %s runs on all nodes, but the data of %s would be on only one: add :ro if nothing writes to it, or run the service with one replica",
				v.Services()[i].Name, v.Key)
		}
		v.Local = true
		return nil
	}
	v.DriverOptions = map[string]string{}
	if v.mountSaysShared(in.Swarm) {
		v.DriverOptions["shared"] = "true"
	}
	maps.Copy(v.DriverOptions, options)
	return nil
}

// PathLabels returns the label that records which of the project's paths the volume stands for.
func (v *Folder) PathLabels() map[string]string {
	if v.File {
		return map[string]string{labelspec.File: v.Key}
	}
	return map[string]string{labelspec.Folder: v.Key}
}

// Subpath returns the path within the volume that corresponds to a path of the checkout.
func (v *Folder) Subpath(source string) string {
	if v.File {
		return filepath.Base(v.Source)
	}
	return Below(source, v.Source)
}
