package compose

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
)

// file returns a file of the request, and records that it is needed. A missing file is returned as empty, so that
// reading continues and finds all missing files at once.
func (r *objectsReader) file(name string, optional bool) ([]byte, error) {
	name = path.Clean(name)
	data, ok := r.req.Files[name]
	if optional && !ok {
		return nil, fs.ErrNotExist
	}
	r.out.Files[name] = ok
	return data, nil
}

func (r *objectsReader) lacksFiles() bool {
	return slices.Contains(slices.Collect(maps.Values(r.out.Files)), false)
}

// addPayloads adds the secrets and configs that are not external.
func (r *objectsReader) addPayloads(config *types.Config) error {
	for _, name := range slices.Sorted(maps.Keys(config.Secrets)) {
		switch o := config.Secrets[name]; {
		case o.External.External:
		case o.Driver != "": // only Docker takes it
			spec := swarm.SecretSpec{Annotations: r.annotations(name, types.FileObjectConfig(o)), Driver: &swarm.Driver{Name: o.Driver, Options: o.DriverOpts}}
			r.out.Secrets = append(r.out.Secrets, spec)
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

func (r *objectsReader) payload(name string, o types.FileObjectConfig) swarm.ConfigSpec {
	data, inline := r.inline[o.File]
	if !inline {
		data, _ = r.file(o.File, false) // only optional files fail
	}
	r.size += len(data)
	spec := swarm.ConfigSpec{Annotations: r.annotations(name, o), Data: data}
	if o.TemplateDriver != "" {
		spec.Templating = &swarm.Driver{Name: o.TemplateDriver}
	}
	return spec
}

func (r *objectsReader) annotations(name string, o types.FileObjectConfig) swarm.Annotations {
	a := swarm.Annotations{Name: cmp.Or(o.Name, r.namespace.Scope(name)), Labels: map[string]string{}}
	maps.Copy(a.Labels, o.Labels)
	a.Labels[api.StackLabel] = r.namespace.Name()
	return a
}
