package compose

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/distribution/reference"
	"github.com/docker/cli/cli/compose/loader"
	"github.com/docker/cli/cli/compose/schema"
	"github.com/docker/cli/cli/compose/types"

	"skep/store/warning"
)

// readStackFiles reads the files as docker stack deploy does. It fails if that would.
func (r *reader) readStackFiles() error {
	details := types.ConfigDetails{WorkingDir: r.Dir, Environment: r.Variables}
	for _, source := range r.Files {
		d, err := r.documents.read(source, r.Variables)
		if err != nil {
			return err
		}
		if r.budget.tagged {
			return errors.New("a Swarm stack file supports neither !reset nor !override")
		}
		d.places.inherit(r.report.places)
		r.report.places = d.places
		cast(r.report, d.tree, false)
		if err = cmp.Or(r.report.failed(), schema.Validate(d.tree, schema.Version(d.tree))); err != nil {
			return err
		}
		r.paths().takeFolders(d.tree)
		r.split(d.tree)
		warnOfComments(r.report, d.tree)
		details.ConfigFiles = append(details.ConfigFiles, types.ConfigFile{Filename: source.Name, Config: d.tree})
	}
	if err := r.mergeStackFiles(details); err != nil {
		return err
	}
	for _, s := range r.out.Config.Services {
		if _, err := reference.ParseAnyReference(s.Image); err != nil {
			return err
		}
	}
	return nil
}

// mergeStackFiles makes one stack of files that have only the keys that Docker knows.
func (r *reader) mergeStackFiles(details types.ConfigDetails) error {
	if err := r.load(details); err != nil {
		return err
	}
	r.out.Name = cmp.Or(r.out.Name, projectName(filepath.Base(r.Dir)))
	r.warnOfDotEnv()
	return catchPanic(func() error { return fixMerged(r.out.Config, details.ConfigFiles) })
}

// load hands files without variables to docker's loader.
func (r *reader) load(details types.ConfigDetails) error {
	if err := cmp.Or(r.budget.spend(0), r.report.failed()); err != nil {
		return err
	}
	err := catchPanic(func() (err error) {
		r.out.Config, err = loader.Load(details, func(o *loader.Options) { o.SkipInterpolation, o.SkipValidation = true, true })
		return err
	})
	if err != nil {
		return r.report.places.locate(err)
	}
	slices.SortFunc(r.out.Config.Services, func(a, b types.ServiceConfig) int { return cmp.Compare(a.Name, b.Name) })
	for _, s := range r.out.Config.Services {
		for name, value := range s.Environment {
			if value == nil {
				r.documents.uses.unset[name] = true
			} else if r.Variables[name] != "" { // it may have got its value by name
				r.budget.bytes += len(*value)
			}
		}
	}
	return nil
}

// warnOfDotEnv names the variables that Compose would have taken from .env.
func (r *reader) warnOfDotEnv() {
	if len(r.documents.uses.unset) == 0 {
		return
	}
	name, probe := filepath.Join(r.Dir, ".env"), newDisk(r.Options)
	values, _ := probe.dotEnv(name, true, r.Variables) // it may be meant for another program
	missed := slices.DeleteFunc(sortedKeys(values), func(key string) bool {
		_, asked := r.documents.uses.unset[key]
		return !asked
	})
	r.unreadDotEnv = slices.DeleteFunc(slices.Clone(missed), func(key string) bool { return values[key] == "" })
	if len(missed) > 0 {
		r.report.warnings = append(r.report.warnings, warning.Once(warning.DotEnvNotRead, strings.Join(missed, " "),
			"%s sets %s, but is not read for a Swarm stack file: %s", name, strings.Join(missed, ", "), howToSwitch))
	}
}

// checkDotEnv refuses to deploy a stack file whose variables are empty only because .env was not read. A password would
// otherwise be empty.
func (r *reader) checkDotEnv() error {
	emptied := slices.DeleteFunc(slices.Clone(r.unreadDotEnv), func(name string) bool { return !slices.Contains(r.out.Emptied, name) })
	if len(emptied) == 0 || !r.runsAsCompose() {
		return nil
	}
	return fmt.Errorf("%s sets %s, which would be empty, because that file is not read for a Swarm stack file: set the variables in the environment, or add '--env-file %[1]s' to make the stack a Compose project",
		filepath.Join(r.Dir, ".env"), strings.Join(emptied, ", "))
}

const howToSwitch = `to read the file as Compose does, give it a top-level "name:"`
