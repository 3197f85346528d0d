package folders

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"time"

	"github.com/docker/cli/cli/compose/types"

	"skep/admin/mounts"
	"skep/exec/filetree"
	"skep/store/warning"
)

// A version has all files of a folder, with two exceptions among those that git ignores. The tasks' data is left out,
// because it would not be applied. And if the folder is too large or unreadable, so is what its code needs least.

// without returns the archive of a folder without some files and directories.
func (a archive) without(paths []string) archive {
	paths = slices.Sorted(slices.Values(paths))
	has := func(name string) bool {
		_, found := slices.BinarySearch(paths, name)
		return found
	}
	skip, rules := a.skip, a.ignore.Rules()
	a.skip = func(rel string, isDir bool) bool {
		// An ignored directory may have files that git does not ignore, such as .gitkeep.
		isNamed := has(rel) || has(rules.IgnoredDir(rel))
		return skip(rel, isDir) || isNamed && rules.Ignores(rel, isDir)
	}
	return a
}

// ignoredPart is an outermost ignored directory of a folder, or an ignored file outside of those.
type ignoredPart struct {
	path string
	used filetree.Usage
	// isBuilt is set for a directory such as vendor, and isData for what a node takes for data once a task has written.
	isBuilt, isData bool
	// unreadable is set if it cannot be sent, like the directory of a database that runs here as another user.
	unreadable bool
}

// ignoredParts returns the ignored parts of a folder, with those first that its code is most likely to need.
func (a archive) ignoredParts() []ignoredPart {
	rules, byPath := a.ignore.Rules(), map[string]*ignoredPart{}
	partOf := func(name string, isDir bool) *ignoredPart {
		dir := rules.IgnoredDir(name)
		if dir == "" && isDir {
			dir = name
		}
		key := cmp.Or(dir, name)
		if byPath[key] == nil {
			byPath[key] = &ignoredPart{path: key, isBuilt: rules.IsBuilt(dir), isData: dir == "" || dir == "."}
		}
		return byPath[key]
	}
	_ = fs.WalkDir(os.DirFS(a.source), ".", func(name string, d fs.DirEntry, err error) error { // which returns no error
		switch {
		case d == nil, name == ".":
			return nil
		case d.IsDir() && (a.skip(name, true) || slices.Contains(a.hollow, name)):
			return fs.SkipDir
		case !rules.Ignores(name, d.IsDir()):
			return nil
		}
		part := partOf(name, d.IsDir())
		part.used.Entries++
		part.isData = part.isData || !part.isBuilt && filetree.MarksDatabase(name)
		part.unreadable = part.unreadable || err != nil
		if info, err := d.Info(); err == nil && info.Mode().IsRegular() {
			part.used.Size += info.Size()
		}
		if d.IsDir() && !part.used.Fits() {
			return fs.SkipDir // its exact size does not matter
		}
		return nil
	})
	bySize := func(a, b *ignoredPart) int {
		return cmp.Or(cmp.Compare(a.used.Size, b.used.Size), cmp.Compare(a.path, b.path))
	}
	var built, others []ignoredPart
	for _, part := range slices.SortedFunc(maps.Values(byPath), bySize) {
		if part.isBuilt {
			built = append(built, *part)
		} else {
			others = append(others, *part)
		}
	}
	return append(built, others...)
}

// leaveOut takes ignored paths out of the version, and reports whether the rest has one. It does not if the whole
// folder is ignored, because a node would take them for deleted.
func (v *volume) leaveOut(paths []string) bool {
	if len(paths) == 0 || v.isIgnored() {
		return false
	}
	rest := v.travelling.without(paths)
	listed, _ := rest.list() // after an error it has no version
	if listed.version == "" {
		return false
	}
	v.partial = v.partial || listed.version != v.here.version
	v.travelling = rest
	v.here = listed
	v.obstacle = nil
	return true
}

// shrink leaves out ignored parts of a version that is too large or unreadable, and reports whether it did. The first
// call leaves out data and what is too large by itself, and each further call the part that is needed least.
func (v *volume) shrink() bool {
	var omitted []ignoredPart
	if v.omitted == nil {
		for _, part := range v.travelling.ignoredParts() {
			if part.isData || part.unreadable || !part.used.Fits() {
				omitted = append(omitted, part)
			} else {
				v.parts = append(v.parts, part)
			}
		}
	}
	for {
		var paths []string
		for _, part := range omitted {
			paths = append(paths, part.path)
		}
		if v.leaveOut(paths) {
			v.omitted = append(v.omitted, omitted...)
			return true
		}
		if len(v.parts) == 0 {
			return false
		}
		last := len(v.parts) - 1
		omitted = append(omitted, v.parts[last])
		v.parts = v.parts[:last]
	}
}

// editsOfOmitted returns a sentence for each directory such as vendor that is too large to be sent, and has newer
// files here than in the volume. The other edits are sent, because the tasks often do not use it, as with node_modules
// next to PHP code.
func (v *volume) editsOfOmitted(ctx context.Context, ask asker) (withheld []string) {
	for _, part := range v.omitted {
		if !v.Filled || !part.isBuilt || v.isCovered(part.path) {
			continue
		}
		here, _ := archive{source: path.Join(v.Source, part.path), top: part.path, skip: isGit}.list() // after an error, the files so far count
		newer := slices.DeleteFunc(here.files, func(f localFile) bool {
			return filetree.InCache(f.Path) || !f.Changed.After(v.Created) && !f.arrived.After(v.Created)
		})
		describe := func(files []filetree.File) ([]filetree.File, error) {
			theirs, err := ask(ctx, v.Name, filetree.Question{Files: files})
			return theirs.Files, err
		}
		edited, _ := edits(newer, describe, func(f localFile, theirs time.Time) bool { return f.Changed.After(theirs) }) // after an error, none is known
		if len(edited) > 0 {
			// The remedy is not volume cp, which would overwrite what tasks have written there.
			withheld = append(withheld, fmt.Sprintf("%s/%s changed but was not deployed, because it is too large: %s. "+
				"Put it into the image and mount a volume over it, or remove it from this checkout if no task needs it", v.Key, part.path, filetree.Some(pathsOf(edited))))
		}
	}
	return withheld
}

// isCovered reports whether no task sees a directory of the volume, because another mount is in its place.
func (v *volume) isCovered(dir string) bool {
	return !slices.ContainsFunc(v.Mounts, func(m *mounts.Path) bool { return m.Source == v.Source && !isCoveredIn(m, dir) })
}

// isCoveredIn reports whether the service of a mount has another one in the place of one of its directories.
func isCoveredIn(m *mounts.Path, dir string) bool {
	target := path.Join(m.Target, dir)
	return slices.ContainsFunc(m.Service.Volumes, func(other types.ServiceVolumeConfig) bool { return path.Clean(other.Target) == target })
}

// reportLibraries names the edits of a directory such as vendor that are left out. They count as withheld if the volume
// was copied from a node, where a user has probably installed it. Otherwise a task has, and may do so at each start.
func (v *volume) reportLibraries(in mounts.Input) (withheld []string) {
	if v.state.Change == nil {
		return nil
	}
	rules := v.travelling.ignore.Rules()
	libraries := slices.DeleteFunc(slices.Clone(v.state.Change.LeftOut), func(name string) bool {
		dir := rules.IgnoredDir(name)
		return !rules.IsBuilt(dir) || filetree.InCache(name) || v.isCovered(dir)
	})
	if len(libraries) == 0 {
		return nil
	}
	text := fmt.Sprintf("libraries in %s changed but were not deployed, because tasks may have installed their own versions in volume %s: %s. "+
		"Put them into the image and mount a volume over their directory, or remove that directory from this checkout if tasks install the libraries", v.Key, v.Name, filetree.Some(libraries))
	if v.Takes() {
		return []string{text}
	}
	alert(in, warning.LibrariesLeftOut, v.Name, "%s", text)
	return nil
}
