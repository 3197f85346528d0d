package compose

import (
	"cmp"
	"path/filepath"
	"strings"

	"github.com/compose-spec/compose-go/v2/override"
	"github.com/docker/cli/cli/compose/schema"
	"github.com/docker/cli/cli/compose/types"
)

const projectVariable = "COMPOSE_PROJECT_NAME"

// readSpecification reads the files as Compose does.
func (r *reader) readSpecification() error {
	d, err := r.model()
	if err != nil {
		return err
	}
	r.out.Inactive = selectProfiles(r.Options, r.out.Name, d)
	r.paths().takeFolders(d.tree)
	r.payloads.takeInline(d.tree)
	splitCommands(r.report, d.tree)
	normalize(d.tree, true)
	visit(d.tree, inServices("entrypoint command"), func(service map[string]any, at keyPath) { normalizeEmptyCommand(r.report, service, at) })
	cast(r.report, d.tree, true)
	if err = catchPanic(func() (err error) {
		d.tree, err = override.EnforceUnicity(d.tree)
		return err
	}); err != nil {
		return r.report.places.locate(err)
	}
	r.split(d.tree)
	if err = r.validate(d.tree); err != nil {
		return err
	}
	if err = r.load(types.ConfigDetails{ConfigFiles: []types.ConfigFile{{Config: d.tree}}}); err != nil {
		return err
	}
	return r.needServices()
}

// validate returns the mistakes of a file that [reader.split] has reduced to Docker's keys.
func (r *reader) validate(tree map[string]any) error {
	if err := r.report.failed(); err != nil {
		return err
	}
	if err := schema.Validate(tree, schema.Version(tree)); err != nil {
		return r.report.places.locate(err)
	}
	return nil
}

func (r *reader) needServices() error {
	if len(r.out.Config.Services) == 0 {
		return r.report.places.errorf(keyPath{"services"}, "it has no services, or only services of other profiles")
	}
	return nil
}

// model merges the files into one document, with everything that they include and extend.
func (r *reader) model() (d document, err error) {
	if r.Variables, err = r.documents.disk.projectVariables(r.Options); err != nil {
		return d, err
	}
	if r.out.Name == "" {
		r.out.Name = projectName(cmp.Or(r.Variables[projectVariable], declaredName(r.Options), filepath.Base(r.Dir)))
	}
	r.Variables[projectVariable] = cmp.Or(r.Variables[projectVariable], r.out.Name)
	d, err = r.documents.project(r.Files, r.top())
	r.report.places = d.places
	return d, err
}

// declaredName returns the last top-level name in the files. It ignores errors, which are reported when the files are
// read.
func declaredName(o Options) (name string) {
	probe := newDocuments(o, true)
	for _, source := range o.Files {
		if d, err := probe.read(source, o.Variables); err == nil {
			name = cmp.Or(text(d.tree["name"]), name)
		}
	}
	return name
}

// projectName removes the characters from a name that are not valid in the name of an image.
func projectName(name string) string {
	words := strings.FieldsFunc(strings.ToLower(name), func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '-' && c != '_'
	})
	return cmp.Or(strings.Trim(strings.Join(words, ""), "-_"), "stack")
}
