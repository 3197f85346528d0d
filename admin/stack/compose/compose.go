// Package compose reads a Compose file with the code of docker stack deploy.
//
// That code reads the disk and the environment, which here are the node's and not
// the user's. So this package takes files and variables from the request only.
//
// It links much of docker/cli: only the node's assembly and the command line import it.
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
	"github.com/docker/cli/cli/compose/loader"
	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/stack"
)

// reader reads one request.
type reader struct {
	req       stack.Request
	namespace convert.Namespace
	out       stack.Objects
	budget    budget
	// defaulted are the variables that have a default somewhere in the file.
	defaulted map[string]bool
}

// Read returns the objects of a stack. Each error is a mistake in the request.
func Read(ctx context.Context, name string, req stack.Request) (stack.Objects, error) {
	r := &reader{req: req, namespace: convert.NewNamespace(name), defaulted: withDefaults(req.Compose)}
	r.out.Files = map[string]bool{}
	config, err := r.load()
	if err = cmp.Or(r.budget.spend(0), err); err != nil { // beyond the budget, variables and files are empty
		return stack.Objects{}, err
	}
	r.addNetworks(config)
	if err = cmp.Or(errors.Join(r.addPayloads(config), r.addServices(ctx, config)), r.budget.spend(0)); err != nil {
		return stack.Objects{}, err
	}
	slices.Sort(r.out.Warnings)
	r.out.Warnings = slices.Compact(r.out.Warnings)
	if slices.Contains(slices.Collect(maps.Values(r.out.Files)), false) {
		return stack.Objects{Notes: r.out.Notes}, nil
	}
	return r.out, nil
}

func (r *reader) load() (*types.Config, error) {
	file, err := r.budget.parse(r.req.Compose)
	if err != nil {
		return nil, err
	}
	if err = r.checkPorts(file); err != nil {
		return nil, err
	}
	envFiles := takeEnvFiles(file)
	details := types.ConfigDetails{ConfigFiles: []types.ConfigFile{{Config: file}}, Environment: r.req.Variables}
	config, err := loader.Load(details, func(o *loader.Options) { o.Interpolate.LookupValue = r.variable })
	if forbidden, ok := errors.AsType[*loader.ForbiddenPropertiesError](err); ok {
		key := slices.Min(slices.Collect(maps.Keys(forbidden.Properties)))
		return nil, fmt.Errorf("stacks do not support %s: %s", key, forbidden.Properties[key])
	}
	if err != nil {
		return nil, err
	}
	if len(config.Services) == 0 {
		return nil, errors.New("it has no services")
	}
	for _, key := range slices.AppendSeq(loader.GetUnsupportedProperties(file), maps.Keys(loader.GetDeprecatedProperties(file))) {
		r.out.Warnings = append(r.out.Warnings, key+" has no effect in a stack")
	}
	for _, s := range config.Services {
		if err = r.addEnvFiles(s.Environment, envFiles[s.Name]); err != nil {
			return nil, fmt.Errorf("service %s: env_file: %w", s.Name, err)
		}
		r.budget.addEnvironment(s.Environment)
	}
	return config, nil
}

// variable returns a variable of the request. It warns of one that has neither a
// value nor a default.
func (r *reader) variable(name string) (string, bool) {
	value, ok := r.req.Variables[name]
	if !ok && !r.defaulted[name] {
		r.defaulted[name] = true // one warning is enough
		r.out.Warnings = append(r.out.Warnings, "variable "+name+" is not set, so it is empty")
	}
	if r.budget.spend(len(value)) != nil {
		return "", ok
	}
	return value, ok
}

func (r *reader) addNetworks(config *types.Config) {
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

func (r *reader) addServices(ctx context.Context, config *types.Config) error {
	specs, err := convert.Services(ctx, r.namespace, config, anyName{})
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(specs)) {
		if err = completeContainer(specs[name].TaskTemplate.ContainerSpec); err != nil {
			return fmt.Errorf("service %s: %w", name, err)
		}
		r.out.Services = append(r.out.Services, specs[name])
	}
	return nil
}

// completeContainer adds the default tag to the image, as docker's client does, and
// refuses paths that depend on the directory of the Compose file.
func completeContainer(c *swarm.ContainerSpec) error {
	if c.Image == "" {
		return errors.New("it has no image")
	}
	ref, err := reference.ParseAnyReference(c.Image)
	if err != nil {
		return fmt.Errorf("image %q: %w", c.Image, err)
	}
	if named, ok := ref.(reference.Named); ok {
		c.Image = reference.FamiliarString(reference.TagNameOnly(named))
	}
	for _, m := range c.Mounts {
		if m.Type == "bind" && !path.IsAbs(m.Source) {
			return fmt.Errorf("volume %q is a relative path: give its absolute path on the nodes", m.Source)
		}
	}
	return nil
}

// anyName is the client of the conversion, which only lists secrets and configs. It
// finds each name, without an ID.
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
