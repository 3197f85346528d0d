package compose

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/template"
	"github.com/docker/cli/cli/compose/types"
	"github.com/docker/cli/pkg/kvfile"
	"github.com/moby/moby/api/types/swarm"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"skep/admin/stack"
)

// file returns a file of the request, and notes that it is needed.
func (r *reader) file(name string) []byte {
	name = path.Clean(name)
	data, ok := r.req.Files[name]
	r.out.Files[name] = ok
	if r.budget.spend(len(data)) != nil {
		return nil
	}
	return data
}

// takeEnvFiles removes env_file from all services, because the loader would open
// those paths. It returns them by service.
func takeEnvFiles(file map[string]any) map[string][]any {
	paths := map[string][]any{}
	services, _ := file["services"].(map[string]any) // the loader refuses other types
	for name, s := range services {
		service, _ := s.(map[string]any)
		switch value := service["env_file"].(type) {
		case nil:
		case []any:
			paths[name] = value
		default:
			paths[name] = []any{value}
		}
		delete(service, "env_file")
	}
	return paths
}

// addEnvFiles adds the variables that env does not have. Of several values the last counts.
func (r *reader) addEnvFiles(env types.MappingWithEquals, paths []any) error {
	for _, p := range slices.Backward(paths) {
		name, ok := p.(string)
		if !ok {
			return fmt.Errorf("%v is not a path", p)
		}
		name, err := template.Substitute(name, r.variable)
		if err != nil {
			return err
		}
		text := transform.NewReader(bytes.NewReader(r.file(name)), unicode.BOMOverride(transform.Nop))
		lines, err := kvfile.ParseFromReader(text, r.variable)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		for _, line := range slices.Backward(lines) {
			key, value, _ := strings.Cut(line, "=")
			if _, set := env[key]; !set {
				env[key] = new(cmp.Or(value, r.req.Variables[key]))
			}
		}
	}
	return nil
}

// addEnvironment accounts for a service's variables, which may have got their values by name.
func (b *budget) addEnvironment(env types.MappingWithEquals) {
	for _, value := range env {
		if value != nil {
			b.bytes += len(*value)
		}
	}
}

// addPayloads adds the secrets and configs that are not external.
func (r *reader) addPayloads(config *types.Config) error {
	for _, name := range slices.Sorted(maps.Keys(config.Secrets)) {
		switch o := config.Secrets[name]; {
		case o.External.External:
		case o.File == "":
			return fmt.Errorf("secret %s needs a file, or external: true", name)
		default:
			c := r.payload(name, types.FileObjectConfig(o))
			r.out.Secrets = append(r.out.Secrets, swarm.SecretSpec{Annotations: c.Annotations, Data: c.Data, Templating: c.Templating})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(config.Configs)) {
		switch o := config.Configs[name]; {
		case o.External.External:
		case o.File == "":
			return fmt.Errorf("config %s needs a file, or external: true", name)
		default:
			r.out.Configs = append(r.out.Configs, r.payload(name, types.FileObjectConfig(o)))
		}
	}
	return nil
}

func (r *reader) payload(name string, o types.FileObjectConfig) swarm.ConfigSpec {
	spec := swarm.ConfigSpec{Data: r.file(o.File)}
	spec.Name, spec.Labels = cmp.Or(o.Name, r.namespace.Scope(name)), map[string]string{}
	maps.Copy(spec.Labels, o.Labels)
	spec.Labels[stack.Label] = r.namespace.Name()
	if o.TemplateDriver != "" {
		spec.Templating = &swarm.Driver{Name: o.TemplateDriver}
	}
	return spec
}
