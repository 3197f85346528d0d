package compose

import (
	"github.com/compose-spec/compose-go/v2/override"
	"github.com/docker/cli/cli/compose/types"
)

// A user may add a key that only Compose supports to a stack that was deployed as a Swarm stack file. That key must be
// applied, and the rest of the file must still produce the same specs as before. Each step here therefore leaves
// unchanged whatever Docker accepts, and Docker's rules still apply to variables, env files, commands and the merging
// of files.

// readExtendedStackFiles is [reader.readStackFiles] with the keys of the Compose Specification.
func (r *reader) readExtendedStackFiles() error {
	var layers []document
	for _, source := range r.Files {
		d, err := r.documents.stackFile(source, r.top())
		if err != nil {
			return err
		}
		for _, earlier := range layers {
			d.places.dropReplaced(earlier.tree)
		}
		layers = append(layers, d)
	}
	r.out.Inactive = selectProfiles(r.Options, r.out.Name, layers...)
	details := types.ConfigDetails{WorkingDir: r.Dir, Environment: r.Variables}
	for _, d := range layers {
		d.places.inherit(r.report.places)
		r.report.places = d.places
		r.paths().takeFolders(d.tree)
		r.payloads.takeFromStackFile(d.tree)
		normalize(d.tree, false)
		cast(r.report, d.tree, false)
		castSizes(r.report, d.tree)
		r.split(d.tree)
		warnOfComments(r.report, d.tree)
		if err := r.validate(d.tree); err != nil {
			return err
		}
		details.ConfigFiles = append(details.ConfigFiles, types.ConfigFile{Filename: d.places.file, Config: d.tree})
	}
	if err := r.mergeStackFiles(details); err != nil {
		return err
	}
	r.payloads.restoreKeys(r.out.Config)
	return r.needServices()
}

// stackFile returns a stack file with what it includes and extends. Docker's loader resolves its own paths later.
func (r *documents) stackFile(source Source, top scope) (document, error) {
	d, err := r.read(source, top.variables)
	if err != nil {
		return d, err
	}
	r.takePayloadVariables(d.tree, top.variables)
	visit(d.tree, "services.*.extends.file", top.resolveKey)
	var extending []string
	visit(d.tree, "services.*.extends", func(_ map[string]any, at keyPath) { extending = append(extending, at[1]) })
	if d, err = r.follow(d, top); err != nil {
		return d, err
	}
	// A service and its base may have the same item in a list. The other services stay as they are written.
	services := section(d.tree["services"])
	for _, name := range extending {
		if err = catchPanic(func() error {
			one, err := override.EnforceUnicity(map[string]any{"services": map[string]any{name: services[name]}})
			services[name] = section(one["services"])[name]
			return err
		}); err != nil {
			return d, d.places.locate(err)
		}
	}
	return d, nil
}
