package compose

import (
	"maps"
	"slices"
)

// foldersKey is the section that says what the paths of a project become.
const foldersKey = "x-skep"

// Relative is a source of bind mounts that is written as a relative path.
type Relative struct {
	// FromHome is set if it begins with ~.
	FromHome bool
	// Warnings are those of the project's that hold only while it is a bind mount.
	Warnings []string
}

// Folder is what a user has said of a path.
type Folder struct {
	// As is "files", "volume" or "bind".
	As string
	// Options are those of the volume.
	Options map[string]string
	Place   string
}

// takeFolders reads and removes that section. What a later file says of a path is added.
func (r *reader) takeFolders(tree map[string]any) {
	all, at := tree[foldersKey], keyPath{foldersKey}
	if delete(tree, foldersKey); all != nil && section(all) == nil {
		r.fail(at, "it must map paths to their settings, as in ./data: {copies: 2}")
	}
	for _, name := range sortedKeys(section(all)) {
		source := scope{dir: r.Dir, variables: r.Variables}.resolve(name)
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
		if delete(options, "as"); f.As == "" {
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

// takeRequiredPaths reads and removes create_host_path.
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
