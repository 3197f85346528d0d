package stackcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/moby/moby/api/pkg/authconfig"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/release"
	"skep/store/object"
	"skep/store/rollout"
)

// A deployment changes a stack's services as one release: a list of steps that create, update, keep or remove a
// service. A current manager plans and stores the release itself. For Docker and older versions of Skep, the client
// has to do the manager's part: look up the IDs of secrets and configs, pin the images to digests, and plan. The
// reply then has the release in Run, for the client to run.

// maxLookups limits how many images are looked up at once.
const maxLookups = 16

// submit asks the server to plan and store a release, or plans it locally if the server cannot. checked is the result
// of the dry run, which says which secrets and configs need no upload.
func (s target) submit(ctx context.Context, stack string, req api.ReleaseRequest, objects api.StackObjects, checked []api.StackStep) (reply api.ReleaseReply, err error) {
	if s.acceptsWholeRelease() {
		whole := req
		whole.Networks, whole.Secrets, whole.Configs = objects.Networks, objects.Secrets, objects.Configs
		err = apiclient.Post(ctx, s.docker.Client(), route(stack, "releases"), whole, &reply)
		if isTooLarge := isUnreadableRequest(err); !isTooLarge {
			return reply, err
		}
	}
	created := func(kind, name string) { fmt.Fprintln(s.docker.Out(), "Creating", kind, name) }
	if err = release.Upload(ctx, s.docker.Client(), stack, objects, checked, created); err != nil {
		return reply, err
	}
	if s.levels.Highest < api.ReleaseLevel {
		return s.planHere(ctx, stack, req)
	}
	err = apiclient.Post(ctx, s.docker.Client(), route(stack, "releases"), req, &reply)
	// If the request is too large for the server, the client can still send the services one by one. That is no
	// option with --atomic, which needs a stored release.
	if isUnreadableRequest(err) && !req.Atomic {
		reply, err = s.planHere(ctx, stack, req)
		reply.NotStored = "the stack's service definitions are too large to store as one release"
	}
	return reply, err
}

// planHere plans a release for Docker, or for a node that does not know releases.
func (s target) planHere(ctx context.Context, stack string, req api.ReleaseRequest) (reply api.ReleaseReply, _ error) {
	remote := newRemoteStack(s.docker.Client(), stack)
	now, err := remote.look(ctx)
	if err != nil {
		return reply, err
	}
	var file api.StackFile
	if apiclient.Get(ctx, s.docker.Client(), route(stack, "file"), &file) == nil {
		now.Variables = &object.StackVariables{Values: file.Variables, Missing: file.Missing}
	}
	if err = s.resolvePayloads(ctx, req.Services); err != nil {
		return reply, err
	}
	reply.Warnings = s.pinAll(ctx, req, now)
	planned := release.Plan(nil, release.Wanted{Stack: stack, Services: req.Services, Prune: req.Prune, Inactive: req.Inactive, Unset: req.Unset, StopJobs: req.StopJobs}, now)
	for i := range planned.Release.Steps {
		step := &planned.Release.Steps[i]
		if step.Spec == nil {
			continue
		}
		step.Auth = req.Logins.For(step.Spec.TaskTemplate.ContainerSpec.Image)
		// Such a server stores a registry login only as part of an update, so an unchanged service is updated too.
		// A job or a service with a paused update is not: the job would run again, and the update would resume.
		live := now.Service(step.Name)
		if step.Auth != nil && step.Action == object.StepKeep && live.JobStatus == nil && !rollout.Paused(live.UpdateStatus) {
			step.Action = object.StepUpdate
		}
	}
	planned.Release.AtOnce = req.AtOnce
	reply.Steps, reply.Notes, reply.Run = planned.Steps(), planned.Notes, planned.Release
	reply.Warnings = append(reply.Warnings, planned.Warnings...)
	return reply, nil
}

// resolvePayloads gives the references to secrets and configs their IDs.
func (s target) resolvePayloads(ctx context.Context, specs []swarm.ServiceSpec) error {
	secrets, secretsErr := s.docker.Client().SecretList(ctx, client.SecretListOptions{})
	configs, configsErr := s.docker.Client().ConfigList(ctx, client.ConfigListOptions{})
	if err := cmp.Or(secretsErr, configsErr); err != nil {
		return err
	}
	for _, spec := range specs {
		for _, ref := range spec.TaskTemplate.ContainerSpec.Secrets {
			i := slices.IndexFunc(secrets.Items, func(o swarm.Secret) bool { return o.Spec.Name == ref.SecretName })
			if i < 0 {
				return fmt.Errorf("service %s: secret not found: %s", spec.Name, ref.SecretName)
			}
			ref.SecretID = secrets.Items[i].ID
		}
		for _, ref := range spec.TaskTemplate.ContainerSpec.Configs {
			i := slices.IndexFunc(configs.Items, func(o swarm.Config) bool { return o.Spec.Name == ref.ConfigName })
			if i < 0 {
				return fmt.Errorf("service %s: config not found: %s", spec.Name, ref.ConfigName)
			}
			ref.ConfigID = configs.Items[i].ID
		}
	}
	return nil
}

// pinAll gives each spec of a request the digest of its image, and returns warnings.
func (s target) pinAll(ctx context.Context, req api.ReleaseRequest, now release.State) []string {
	warnings := make([]string, len(req.Services))
	var lookups errgroup.Group
	lookups.SetLimit(maxLookups)
	for i := range req.Services {
		spec := &req.Services[i]
		var live *swarm.ServiceSpec
		if service := now.Service(spec.Name); service != nil {
			live = &service.Spec
		}
		if release.KeepsImage(req, live, spec) {
			continue
		}
		lookups.Go(func() error {
			image := spec.TaskTemplate.ContainerSpec.Image
			if err := s.pin(ctx, spec, req.Logins.For(image)); err != nil {
				warnings[i] = fmt.Sprintf("unable to pin image %s to digest: %v", image, err)
				// This call is for its side effect: the spec gets the image that the service already runs, if any.
				release.KeepsImage(api.ReleaseRequest{ResolveImage: api.ResolveNever}, live, spec)
			}
			return nil
		})
	}
	_ = lookups.Wait() // each has noted its error
	return slices.DeleteFunc(warnings, func(w string) bool { return w == "" })
}

// pin appends the digest to the image of a spec, and sets the platforms that the image supports. auth may be nil.
func (s target) pin(ctx context.Context, spec *swarm.ServiceSpec, auth *registry.AuthConfig) error {
	c := spec.TaskTemplate.ContainerSpec
	if strings.Contains(c.Image, "sha256:") {
		return nil
	}
	login, err := authconfig.Encode(*cmp.Or(auth, &registry.AuthConfig{}))
	if err != nil {
		return err
	}
	found, err := s.docker.Client().DistributionInspect(ctx, c.Image, client.DistributionInspectOptions{EncodedRegistryAuth: login})
	if err != nil {
		return err
	}
	c.Image += "@" + found.Descriptor.Digest.String()
	api.SetPlatforms(spec, found.DistributionInspect)
	return nil
}
