package compose

import (
	"maps"
	"slices"
	"strings"

	"skep/store/warning"
)

// The nodes of a swarm do not have a project's local paths, such as ./data, so "skep stack deploy" turns each into
// read-only files, a volume or a bind mount (see package mounts). This file reads what the Compose files say about
// that: the section x-skep, as in "./data: {as: volume, copies: 2}", and create_host_path.

// foldersKey is the section that says what the paths of a project become.
const foldersKey = "x-skep"

// Relative is a source of bind mounts that is written as a relative path.
type Relative struct {
	// FromHome is set if it begins with ~.
	FromHome bool
	// Warnings are the entries of [Project.Warnings] that apply only if the path remains a bind mount.
	Warnings warning.List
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

// paths collects what the files say about the sources of bind mounts.
type paths struct {
	*report
	top scope
	// createsMissing is set if the deploy creates a path that no node has.
	isProject, createsMissing bool
	// These are the maps of the [Project].
	folders   map[string]Folder
	relative  map[string]Relative
	mustExist map[string]string
}

// takeFolders reads the section x-skep into r.folders, and removes it from the parsed file. The settings of a
// later file are merged into those of earlier ones.
func (r paths) takeFolders(tree map[string]any) {
	at := keyPath{foldersKey}
	all := tree[foldersKey]
	delete(tree, foldersKey)
	if all != nil && section(all) == nil {
		r.fail(at, "it must map paths to their settings, as in ./data: {copies: 2}")
	}
	for _, name := range sortedKeys(section(all)) {
		source := r.top.resolve(name)
		// Start from the settings of earlier files. "as" is merged like an option, and taken out below.
		options := map[string]string{"as": r.folders[source].As}
		maps.Copy(options, r.folders[source].Options)
		settings := section(section(all)[name])
		if settings == nil {
			r.fail(at.to(name), "it must be a mapping, such as {as: files} or {copies: 2}")
		}
		for key, value := range settings {
			options[key] = r.scalarText(value, at.to(name, key))
		}
		f := Folder{As: options["as"], Options: options, Place: r.places.name(at.to(name))}
		delete(options, "as")
		if f.As == "" {
			f.As = "volume"
		}
		if !slices.Contains([]string{"files", "volume", "bind"}, f.As) {
			r.fail(at.to(name, "as"), "%.100q is not files, volume or bind", f.As)
		} else if f.As != "volume" && len(options) > 0 {
			r.fail(at.to(name, sortedKeys(options)[0]), "this option applies only to a volume, but the path is set to 'as: %s'", f.As)
		}
		r.folders[source] = f
	}
}

// takeRequiredPaths removes create_host_path, which Docker's loader does not know, from the bind mounts. A source
// with the value false is recorded in r.mustExist. The value true gets a warning where missing paths are not
// created.
func (r paths) takeRequiredPaths(tree map[string]any) {
	const key = "create_host_path"
	visit(tree, "services.*.volumes.*.bind", func(mount map[string]any, at keyPath) {
		switch create := text(section(mount["bind"])[key]); {
		case create == "false":
			r.mustExist[r.top.resolve(text(mount["source"]))] = r.places.name(at.to(key))
		case create != "" && !r.createsMissing:
			r.warnIgnored(at.to(key), "the path must exist on the node")
		}
		delete(section(mount["bind"]), key)
	})
}

// warnOfRelativeBinds names the mounts whose source is likely to be on this machine only.
func (r paths) warnOfRelativeBinds(tree map[string]any) {
	visit(tree, "services.*.volumes", func(service map[string]any, at keyPath) {
		for _, item := range items(service["volumes"]) {
			source, written := text(section(item)["source"]), section(item)[relativeMark]
			delete(section(item), relativeMark)
			if long := relativeBind(item); long != nil && !r.isProject {
				source, written = r.top.resolve(text(long["source"])), item
			}
			if written != nil {
				r.warn(at.to(itemKey(written)), warning.RelativeBind, "%s must exist on the node that runs the task: it is neither copied nor created", source)
				warnings := append(r.relative[source].Warnings, r.warnings[len(r.warnings)-1])
				r.relative[source] = Relative{FromHome: strings.HasPrefix(text(written), "~"), Warnings: warnings}
			}
		}
	})
}
