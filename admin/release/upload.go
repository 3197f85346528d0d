package release

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/store/object"
)

// Upload gives the swarm the networks, secrets and configs of a stack. That changes no service: other
// data for a name makes a new object, and the services keep the former one. plan may have steps that say
// which objects are as they should be. created is called for each object that did not exist.
func Upload(ctx context.Context, c client.APIClient, stack string, all api.StackObjects, plan []api.StackStep, created func(kind, name string)) error {
	isKept := func(kind, name string) bool {
		return slices.ContainsFunc(plan, func(s api.StackStep) bool { return s.Kind == kind && s.Name == name && s.Action == api.StepKeep })
	}
	if err := uploadNetworks(ctx, c, stack, all, created); err != nil {
		return err
	}
	for _, spec := range all.Secrets {
		if isKept("secret", spec.Name) {
			continue
		}
		old, err := c.SecretInspect(ctx, spec.Name, client.SecretInspectOptions{})
		if errdefs.IsNotFound(err) || err == nil && old.Secret.Spec.Name != spec.Name {
			created("secret", spec.Name)
			_, err = c.SecretCreate(ctx, client.SecretCreateOptions{Spec: spec})
		} else if err == nil {
			_, err = c.SecretUpdate(ctx, old.Secret.ID, client.SecretUpdateOptions{Version: old.Secret.Version, Spec: spec})
		}
		if err != nil {
			return fmt.Errorf("secret %s: %w", spec.Name, err)
		}
	}
	for _, spec := range all.Configs {
		if isKept("config", spec.Name) {
			continue
		}
		old, err := c.ConfigInspect(ctx, spec.Name, client.ConfigInspectOptions{})
		if errdefs.IsNotFound(err) || err == nil && old.Config.Spec.Name != spec.Name {
			created("config", spec.Name)
			_, err = c.ConfigCreate(ctx, client.ConfigCreateOptions{Spec: spec})
		} else if err == nil {
			_, err = c.ConfigUpdate(ctx, old.Config.ID, client.ConfigUpdateOptions{Version: old.Config.Version, Spec: spec})
		}
		if err != nil {
			return fmt.Errorf("config %s: %w", spec.Name, err)
		}
	}
	return nil
}

func uploadNetworks(ctx context.Context, c client.APIClient, stack string, all api.StackObjects, created func(kind, name string)) error {
	list, err := c.NetworkList(ctx, client.NetworkListOptions{Filters: client.Filters{}.Add("label", api.StackLabel+"="+stack)})
	if err != nil {
		return fmt.Errorf("list networks: %w", err)
	}
	exists := map[string]bool{}
	for _, n := range list.Items {
		exists[n.Name] = true
	}
	for _, n := range all.Networks {
		if exists[n.Name] {
			continue
		}
		created("network", n.Name)
		options := client.NetworkCreateOptions{Driver: n.Driver, Options: n.Options, IPAM: n.IPAM, Internal: n.Internal, Attachable: n.Attachable, Labels: n.Labels}
		if _, err = c.NetworkCreate(ctx, n.Name, options); err != nil {
			return fmt.Errorf("network %s: %w", n.Name, err)
		}
	}
	return nil
}

// CheckPayloads refuses the secrets and configs that no swarm takes, so that none of a stack is uploaded.
func CheckPayloads(all api.StackObjects) error {
	for _, spec := range all.Secrets {
		if err := object.ValidateSecret(spec); err != nil && spec.Driver == nil {
			return fmt.Errorf("secret %s: %w", spec.Name, err)
		}
	}
	for _, spec := range all.Configs {
		if err := object.ValidateConfig(spec); err != nil {
			return fmt.Errorf("config %s: %w", spec.Name, err)
		}
	}
	return nil
}

// imageLabel has the image of a stack's service as its file names it.
const imageLabel = "com.docker.stack.image"

// KeepsImage reports whether the image of a spec is not to be looked up, by the option --resolve-image.
// The spec then gets the image that its service runs under that name, if any. live may be nil. An image
// that was just built is always looked up, or its service would not get it.
func KeepsImage(req api.ReleaseRequest, live *swarm.ServiceSpec, spec *swarm.ServiceSpec) bool {
	mode := cmp.Or(req.ResolveImage, api.ResolveAlways)
	if mode == api.ResolveAlways || slices.Contains(req.Built, spec.Labels[imageLabel]) {
		return false
	}
	named := spec.Labels[imageLabel]
	if live == nil || imageOf(live) == "" || named == "" || live.Labels[imageLabel] != named {
		return mode == api.ResolveNever
	}
	spec.TaskTemplate.ContainerSpec.Image = imageOf(live)
	if was := live.TaskTemplate.Placement; was != nil && spec.TaskTemplate.Placement != nil {
		spec.TaskTemplate.Placement.Platforms = was.Platforms
	}
	return true
}
