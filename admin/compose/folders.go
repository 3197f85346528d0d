package compose

import (
	"maps"
	"slices"
)

// The nodes of a swarm lack a project's local paths, such as ./data, so skep stack deploy turns each into read-only
// files, a volume or a bind mount (see package cli/folders). This file reads what the Compose files say about that:
// the section x-skep, as in "./data: {as: volume, copies: 2}", and create_host_path.

// foldersKey is the section that says what the paths of a project become.
const foldersKey = "x-skep"

// Relative is a source of bind mounts that is written as a relative path.
type Relative struct {
	// FromHome is set if it begins with ~.
	FromHome bool
	// Warnings are the entries of [Project.Warnings] that apply only if the path remains a bind mount.
	Warnings []string
}

// Folder is the entry for one path in the section x-skep.
type Folder struct {
	// As is "files", "volume" or "bind".
	As string
	// Options are those of the volume.
	Options map[string]string
	// Place is the entry's position in the files, for messages.
	Place string
}

// takeFolders reads the section x-skep into r.out.Folders, and removes it from the parsed file. The settings of a
// later file are merged into those of earlier ones.
func (r *reader) takeFolders(tree map[string]any) {
	at := keyPath{foldersKey}
	all := tree[foldersKey]
	delete(tree, foldersKey)
	if all != nil && section(all) == nil {
		r.fail(at, "it must map paths to their settings, as in ./data: {copies: 2}")
	}
	for _, name := range sortedKeys(section(all)) {
		source := scope{dir: r.Dir, variables: r.Variables}.resolve(name)
		// Start from the settings of earlier files. "as" is merged like an option, and taken out below.
		options := map[string]string{"as": r.out.Folders[source].As}
		maps.Copy(options, r.out.Folders[source].Options)
		settings := section(section(all)[name])
		if settings == nil {
			r.fail(at.to(name), "it must be a mapping, such as {as: files} or {copies: 2}")
		}
		for key, value := range settings {
			options[key] = r.word(value, at.to(name, key))
		}
		f := Folder{As: options["as"], Options: options, Place: r.places.name(at.to(name))}
		delete(options, "as")
		if f.As == "" {
			f.As = "volume"
		}
		if !slices.Contains([]string{"files", "volume", "bind"}, f.As) {
			r.fail(at.to(name, "as"), "%.100q is not files, volume or bind", f.As)
		} else if f.As != "volume" && len(options) > 0 {
			r.fail(at.to(name, sortedKeys(options)[0]), "it is an option of a volume, and this path has as: %s", f.As)
		}
		r.out.Folders[source] = f
	}
}

// takeRequiredPaths removes create_host_path, which Docker's loader does not know, from the bind mounts. A source
// with the value false is recorded in r.out.MustExist. The value true gets a warning where missing paths are not
// created.
func (r *reader) takeRequiredPaths(tree map[string]any) {
	const key = "create_host_path"
	visit(tree, "services.*.volumes.*.bind", func(mount map[string]any, at keyPath) {
		switch create := text(section(mount["bind"])[key]); {
		case create == "false":
			r.out.MustExist[scope{dir: r.Dir, variables: r.Variables}.resolve(text(mount["source"]))] = r.places.name(at.to(key))
		case create != "" && (!r.out.Specification || r.Swarm == nil):
			r.ignore(at.to(key), "the path must exist on the node")
		}
		delete(section(mount["bind"]), key)
	})
}
