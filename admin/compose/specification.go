package compose

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"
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
	r.selectProfiles(d.tree)
	r.takeFolders(d.tree)
	r.takeInline(d.tree)
	r.splitCommands(d.tree)
	r.normalize(d.tree)
	r.cast(d.tree)
	if err = guarded(func() (err error) {
		d.tree, err = override.EnforceUnicity(d.tree)
		return err
	}); err != nil {
		return r.places.locate(err)
	}
	r.split(d.tree)
	if err = r.failed(); err != nil {
		return err
	}
	if err = schema.Validate(d.tree, schema.Version(d.tree)); err != nil {
		return r.places.locate(err)
	}
	if err = r.load(types.ConfigDetails{ConfigFiles: []types.ConfigFile{{Config: d.tree}}}); err == nil && len(r.out.Config.Services) == 0 {
		return r.places.errorf(keyPath{"services"}, "it has no services, or only services of other profiles")
	}
	return err
}

// model returns the files as one, with all that they include and extend.
func (r *reader) model() (d document, err error) {
	if r.Variables, err = r.projectVariables(); err != nil {
		return d, err
	}
	if r.out.Name == "" {
		r.out.Name = projectName(cmp.Or(r.Variables[projectVariable], r.declaredName(), filepath.Base(r.Dir)))
	}
	r.Variables[projectVariable] = cmp.Or(r.Variables[projectVariable], r.out.Name)
	d, err = r.project(r.Files, scope{dir: r.Dir, variables: r.Variables})
	r.places = d.places
	return d, err
}

// declaredName returns the last name that a file gives the project. It leaves mistakes to the reading proper.
func (r *reader) declaredName() (name string) {
	probe := newReader(r.Options, true)
	for _, source := range r.Files {
		if d, err := probe.read(source, r.Variables); err == nil {
			name = cmp.Or(text(d.tree["name"]), name)
		}
	}
	return name
}

// projectName keeps of a name what the name of an image can have.
func projectName(name string) string {
	words := strings.FieldsFunc(strings.ToLower(name), func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '-' && c != '_'
	})
	return cmp.Or(strings.Trim(strings.Join(words, ""), "-_"), "stack")
}

// selectProfiles removes the services of profiles that are not active.
func (r *reader) selectProfiles(tree map[string]any) {
	active := r.Profiles
	if len(active) == 0 {
		active = strings.Split(strings.ReplaceAll(r.Variables["COMPOSE_PROFILES"], " ", ""), ",")
	}
	on := map[string]bool{}
	for _, name := range active {
		on[name] = true
	}
	visit(tree, "services.*.profiles", func(service map[string]any, at keyPath) {
		profiles := items(service["profiles"])
		delete(service, "profiles")
		if len(profiles) > 0 && !on["*"] && !slices.ContainsFunc(profiles, func(p any) bool { return on[text(p)] }) {
			delete(section(tree["services"]), at[1])
		}
	})
}

// inlinePrefix starts what stands for the file of a secret or config that has none.
const inlinePrefix = "inline:"

// takeInline removes the secrets and configs that no service uses, as Compose does not look at them.
// It moves the data of those that have no file to the project.
func (r *reader) takeInline(tree map[string]any) {
	r.secrets = maps.Clone(section(tree["secrets"]))
	for _, kind := range []string{"secrets", "configs"} {
		used := map[string]bool{}
		visit(tree, "services.*."+kind, func(service map[string]any, _ keyPath) {
			for _, ref := range items(service[kind]) {
				used[cmp.Or(text(ref), text(section(ref)["source"]))] = true
			}
		})
		visit(tree, kind+".*", func(all map[string]any, at keyPath) {
			if used[at.key()] {
				r.fileOf(section(all[at.key()]), at)
			} else {
				delete(all, at.key())
			}
		})
	}
}

// fileOf returns the file of a secret or config, after it has given one to inline data.
func (r *reader) fileOf(o map[string]any, at keyPath) string {
	content, inline := scalar(o["content"])
	switch {
	case inline && o["file"] != nil:
		r.fail(at, "it takes only one of file, content and environment")
	case inline:
		key := inlinePrefix + strings.Join(at, "-")
		o["file"], r.out.Inline[key] = key, []byte(content)
		delete(o, "content")
	case o["environment"] != nil:
		r.fail(at.to("environment"), "the variable %s is not set", text(o["environment"]))
	case o["file"] == nil && o["external"] == nil && o["driver"] == nil:
		r.fail(at, "it needs a file, content, environment, or external: true")
	}
	return text(o["file"])
}
