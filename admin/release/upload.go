package release

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/store/object"
)

// Services refer to networks, secrets and configs, so those must exist before a release (the plan of a deploy) can name
// their IDs. This file validates and uploads them. It also decides whether a deploy looks up an image's digest again.

// Upload creates or updates the networks, secrets and configs of a stack, before its release is planned. That changes
// no service: new data under an existing name becomes a new version of the object, and services keep the version that
// they have. Secrets and configs for which plan has the action "keep" are skipped. created is called before each
// object that does not exist is created.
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
		foundOther := err == nil && old.Secret.Spec.Name != spec.Name // inspect also matches the prefix of an ID
		if errdefs.IsNotFound(err) || foundOther {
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
		foundOther := err == nil && old.Config.Spec.Name != spec.Name
		if errdefs.IsNotFound(err) || foundOther {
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

// CheckPayloads validates the secrets and configs of a stack. Call it before [Upload], so that an invalid one does
// not leave the stack half uploaded.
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

// KeepsImage implements --resolve-image and pull_policy: it reports whether the lookup of spec's image is to be skipped.
// If it is, and the live service was deployed with the same image name, KeepsImage also copies that service's pinned
// image into spec. live may be nil. An image that was just built is always looked up, or its service would keep the
// previous build.
func KeepsImage(req api.ReleaseRequest, live *swarm.ServiceSpec, spec *swarm.ServiceSpec) bool {
	mode := cmp.Or(req.ResolveImage, api.ResolveAlways)
	asksToKeep := slices.Contains(req.KeepImages, spec.Name)
	runsSameTag := live != nil && sameTag(imageOf(live), imageOf(spec))
	if asksToKeep && runsSameTag {
		mode = api.ResolveChanged
	}
	if mode == api.ResolveAlways || slices.Contains(req.Built, spec.Labels[api.ImageLabel]) {
		return false
	}
	named := spec.Labels[api.ImageLabel]
	hasImage := live != nil && imageOf(live) != ""
	sameName := hasImage && named != "" && live.Labels[api.ImageLabel] == named
	if !sameName {
		return mode == api.ResolveNever
	}
	CopyImage(spec, live)
	return true
}

// CopyImage gives spec the image of live, and its platforms.
func CopyImage(spec, live *swarm.ServiceSpec) {
	spec.TaskTemplate.ContainerSpec.Image = imageOf(live)
	if placement := live.TaskTemplate.Placement; placement != nil && spec.TaskTemplate.Placement != nil {
		spec.TaskTemplate.Placement.Platforms = placement.Platforms
	}
}

// sameTag reports whether two images have the same name and tag, whatever their digests are.
func sameTag(a, b string) bool {
	tagOf := func(image string) string {
		name, _, _ := strings.Cut(image, "@")
		if full, err := reference.ParseDockerRef(name); err == nil {
			return full.String()
		}
		return name
	}
	return tagOf(a) == tagOf(b)
}
