package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/distribution/reference"
	"github.com/docker/cli/cli/compose/convert"
	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/store/warning"
)

// objectsReader converts the Compose file of one request into services, networks, secrets and configs.
type objectsReader struct {
	req       api.StackRequest
	namespace convert.Namespace
	out       api.StackObjects
	// inline has the data of the secrets and configs that have no file.
	inline map[string][]byte
	// size counts the bytes of secrets and configs.
	size int
}

// ReadObjects returns the services, networks, secrets and configs of a stack. If the request is missing files that the
// Compose file refers to, the result only lists the files. Every error describes a problem in the request.
func ReadObjects(ctx context.Context, name string, req api.StackRequest) (api.StackObjects, error) {
	return ReadObjectsWith(ctx, name, req, func(p *Project) error {
		if p.Specification && req.Swarm != nil {
			p.Warnings = append(p.Warnings, p.KeepNodePaths(req.Swarm.Services)...)
		}
		return nil
	})
}

// ReadObjectsWith is [ReadObjects] with a function that adapts the project's mounts to the swarm.
func ReadObjectsWith(ctx context.Context, name string, req api.StackRequest, adapt func(*Project) error) (api.StackObjects, error) {
	variables, err := requestVariables(req)
	if err != nil {
		return api.StackObjects{}, err
	}
	req.Variables = maps.Clone(variables) // loading adds the project's name
	r := &objectsReader{req: req, namespace: convert.NewNamespace(name)}
	r.out.Files, r.out.Variables = map[string]bool{}, variables
	config, err := r.load(adapt)
	if err != nil && r.lacksFiles() { // which may be the cause
		return api.StackObjects{Files: r.out.Files, Warnings: r.out.Warnings}, nil
	}
	if err != nil {
		return api.StackObjects{Variables: variables}, err
	}
	r.addNetworks(config)
	if err = errors.Join(r.addPayloads(config), r.addServices(ctx, config)); err != nil {
		return api.StackObjects{}, err
	}
	if r.size > MaxExpanded {
		return api.StackObjects{}, ErrTooLarge
	}
	if r.lacksFiles() {
		return api.StackObjects{Files: r.out.Files, Warnings: r.out.Warnings}, nil
	}
	return r.out, nil
}

// requestVariables reads a request's Env as a project's .env is read.
func requestVariables(req api.StackRequest) (map[string]string, error) {
	if req.Env == nil {
		return req.Variables, nil
	}
	d := newDisk(Options{refusesUnset: true, ReadFile: func(string, bool) ([]byte, error) { return []byte(*req.Env), nil }})
	return d.withEnvFiles(req.Variables, []string{"the variables"}, "")
}

func (r *objectsReader) load(adapt func(*Project) error) (*types.Config, error) {
	p, err := Load(Options{
		Files: []Source{{Text: []byte(r.req.Compose)}}, Stack: r.namespace.Name(), Variables: r.req.Variables, ReadFile: r.file,
		Swarm: r.req.Swarm, refusesUnset: r.req.Env != nil,
	})
	if err != nil {
		return nil, err
	}
	if len(p.Config.Services) == 0 {
		return nil, errors.New("it has no services")
	}
	if err = adapt(&p); err != nil {
		return nil, err
	}
	if r.req.Swarm != nil {
		p.keepModes(r.req.Swarm.Services)
	}
	r.inline = p.Inline
	r.out.Warnings = p.Warnings.OnceFirst()
	r.out.Unset, r.out.Emptied = p.Unset, p.Emptied
	r.out.KeepImages = slices.Concat(r.req.KeepImages, p.KeepImages)
	r.out.PullImages = slices.Concat(r.req.PullImages, p.PullImages)
	r.out.EnvFiles = p.EnvFiles
	r.out.Inactive = slices.Concat(r.req.Inactive, p.Inactive)
	if r.req.Swarm != nil { // a translated file always looks like a stack file
		r.out.Decided, r.out.KindNote = p.Decided(), p.KindNote
	}
	for _, b := range p.Builds {
		advice := fmt.Sprintf("images are not built here: in the Compose file's directory, run 'skep stack deploy --build -c FILE %s'", p.Name)
		if !b.Named {
			return nil, fmt.Errorf("%s: %s", b.Place, advice)
		}
		r.out.Warnings = append(r.out.Warnings, warning.Once(warning.ImageNotBuilt, b.Service+" "+b.Image,
			"%s: the service uses the existing image %s, because %s", b.Place, b.Image, advice))
	}
	return p.Config, nil
}

func (r *objectsReader) addNetworks(config *types.Config) {
	used := map[string]struct{}{}
	for _, s := range config.Services {
		for name := range s.Networks {
			used[name] = struct{}{}
		}
		if len(s.Networks) == 0 {
			used["default"] = struct{}{}
		}
	}
	own, _ := convert.Networks(r.namespace, config.Networks, used) // external ones are checked with their services
	for _, name := range slices.Sorted(maps.Keys(own)) {
		o := own[name]
		r.out.Networks = append(r.out.Networks, network.CreateRequest{
			Name: name, Driver: cmp.Or(o.Driver, "overlay"), Options: o.Options, IPAM: o.IPAM,
			Internal: o.Internal, Attachable: o.Attachable, Labels: o.Labels,
		})
	}
}

func (r *objectsReader) addServices(ctx context.Context, config *types.Config) error {
	specs, err := convert.Services(ctx, r.namespace, config, anyName{})
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(specs)) {
		if err = completeContainer(specs[name].TaskTemplate.ContainerSpec); err != nil {
			return fmt.Errorf("service %s: %w", name, err)
		}
		orderFiles(specs[name].TaskTemplate.ContainerSpec)
		r.out.Services = append(r.out.Services, specs[name])
	}
	return nil
}

// orderFiles gives the targets of one secret or config a fixed order. Docker's conversion sorts only by
// the source, so the same file could give another spec each time.
func orderFiles(c *swarm.ContainerSpec) {
	slices.SortStableFunc(c.Secrets, func(a, b *swarm.SecretReference) int {
		return cmp.Or(cmp.Compare(a.SecretName, b.SecretName), cmp.Compare(a.File.Name, b.File.Name))
	})
	target := func(ref *swarm.ConfigReference) string {
		if ref.File == nil { // a credential spec
			return ""
		}
		return ref.File.Name
	}
	slices.SortStableFunc(c.Configs, func(a, b *swarm.ConfigReference) int {
		return cmp.Or(cmp.Compare(a.ConfigName, b.ConfigName), cmp.Compare(target(a), target(b)))
	})
}

// completeContainer adds the default tag to the image, as docker's client does, and
// refuses paths that depend on the directory of the Compose file.
func completeContainer(c *swarm.ContainerSpec) error {
	ref, err := reference.ParseAnyReference(c.Image)
	if err != nil {
		return fmt.Errorf("image %q: %w", c.Image, err)
	}
	if named, ok := ref.(reference.Named); ok {
		c.Image = reference.FamiliarString(reference.TagNameOnly(named))
	}
	for _, m := range c.Mounts {
		if m.Type == "bind" && !path.IsAbs(m.Source) {
			return fmt.Errorf("volume %q is a relative path: specify its absolute path on the nodes, or run 'skep stack deploy' in the project directory to upload it", m.Source)
		}
	}
	return nil
}

// anyName is a fake client for Docker's converter, which only uses it to list secrets and configs. It reports that
// every requested name exists, with an empty ID.
type anyName struct{ client.APIClient }

func (anyName) SecretList(_ context.Context, o client.SecretListOptions) (list client.SecretListResult, _ error) {
	for name := range o.Filters["name"] {
		list.Items = append(list.Items, swarm.Secret{Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Name: name}}})
	}
	return list, nil
}

func (anyName) ConfigList(_ context.Context, o client.ConfigListOptions) (list client.ConfigListResult, _ error) {
	for name := range o.Filters["name"] {
		list.Items = append(list.Items, swarm.Config{Spec: swarm.ConfigSpec{Annotations: swarm.Annotations{Name: name}}})
	}
	return list, nil
}
