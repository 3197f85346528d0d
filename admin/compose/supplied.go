package compose

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"

	"skep/admin/api"
)

// Git usually ignores .env and the override file, so they are missing from other checkouts, and nothing in the Compose
// file says that they are needed. A deploy therefore records which settings such files have supplied, so that the next
// one can detect that they would be lost.

// noteSupplied notes the variables to which a file of variables gives a value.
func (r *disk) noteSupplied(file string, values map[string]string) {
	r.values[file] = values
	for name, value := range values {
		if value != "" {
			r.supplied[file] = append(r.supplied[file], name)
		}
	}
}

// serviceVariable is the use of a variable by a service, or outside of the services if that is "".
type serviceVariable struct{ service, name string }

// noteEmptied notes that the text s gets nothing for a variable that is not set, unless it has a default for it.
func (in interpolator) noteEmptied(name, s string, at keyPath) {
	for _, operator := range []string{":-", "-"} {
		if _, rest, found := strings.Cut(s, "${"+name+operator); found && !strings.HasPrefix(rest, "}") {
			return
		}
	}
	service := ""
	if len(at) > 1 && at[0] == "services" {
		service = at[1]
	}
	in.uses.emptied[serviceVariable{service: service, name: name}] = true
}

// emptied returns [Project.Emptied].
func (r *reader) emptied() (names []string) {
	for use := range r.documents.uses.emptied {
		if !slices.Contains(r.out.Inactive, ServiceName(r.out.Name, use.service)) {
			names = append(names, use.name)
		}
	}
	for _, s := range r.out.Config.Services {
		for name, value := range s.Environment {
			if value == nil {
				names = append(names, name)
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// supplied returns [Project.Supplied].
func (r *reader) supplied() map[string][]string {
	inEnvironment := map[string]bool{}
	for _, s := range r.out.Config.Services {
		for name, value := range s.Environment {
			inEnvironment[name] = inEnvironment[name] || value != nil && *value != ""
		}
	}
	byPath := maps.Clone(r.documents.disk.supplied)
	for _, source := range r.Files[1:] {
		byPath[source.Name] = r.overridden(source)
	}
	all := map[string][]string{}
	for file, names := range byPath {
		names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
			_, isUsed := r.out.Used[name]
			return !isUsed && !inEnvironment[name] && name != api.SuppliesBackups
		})
		if name, isInside := r.relative(file); isInside && len(names) > 0 {
			all[name] = slices.Compact(slices.Sorted(slices.Values(slices.Concat(all[name], names))))
		}
	}
	return all
}

// envFileValues returns [Project.EnvFiles].
func (r *reader) envFileValues() map[string]map[string]string {
	all := map[string]map[string]string{}
	for file, values := range r.documents.disk.values {
		values = maps.Clone(values)
		maps.DeleteFunc(values, func(name, value string) bool {
			used, isUsed := r.out.Used[name]
			isInterpolated := isUsed && !used.Private && used.Value == value
			isInEnvironment := slices.ContainsFunc(r.out.Config.Services, func(s types.ServiceConfig) bool {
				return s.Environment[name] != nil && *s.Environment[name] == value
			})
			return value == "" || !isInterpolated && !isInEnvironment
		})
		if name, isInside := r.relative(file); isInside {
			file = name
		}
		if len(values) > 0 {
			all[file] = values
		}
	}
	return all
}

// relative returns the path of a file within the project. One outside of it is probably temporary, or a pipe.
func (o Options) relative(file string) (name string, isInside bool) {
	file, err := filepath.Abs(file)
	if err == nil {
		name, err = filepath.Rel(o.Dir, file)
	}
	return filepath.ToSlash(name), err == nil && filepath.IsLocal(name)
}

// overridden returns what a Compose file after the first one supplies: the variables that it gives to services, with
// those of its env files, and [api.SuppliesBackups].
func (r *reader) overridden(source Source) (names []string) {
	d, _ := parser{budget: &budget{}}.parse(source.Text) // it has been read before
	for _, service := range section(d.tree["services"]) {
		own, _ := pairs(section(service)["environment"])
		names = slices.AppendSeq(names, maps.Keys(own))
		for _, entry := range items(section(service)["env_file"]) {
			file := r.top().resolve(cmp.Or(text(entry), text(section(entry)["path"])))
			names = append(names, r.documents.disk.supplied[file]...)
		}
	}
	visit(d.tree, foldersKey+".*.backup volumes.*.driver_opts.backup", func(map[string]any, keyPath) { names = append(names, api.SuppliesBackups) })
	return names
}

// optionalEnvFiles returns [Project.OptionalEnvFiles].
func (r *reader) optionalEnvFiles() (files []string) {
	for _, file := range r.documents.disk.optionalEnvFiles {
		if name, isInside := r.relative(file); isInside {
			files = append(files, name)
		}
	}
	return files
}
