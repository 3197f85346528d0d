package release

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/pkg/authconfig"
	"github.com/moby/moby/client"

	"skep/store/errkind"
	"skep/store/object"
)

// Send makes the request of a step, and returns the server's warnings.
func Send(ctx context.Context, c client.ServiceAPIClient, step *object.ReleaseStep, now State) (warnings []string, err error) {
	live := now.Service(step.Name)
	var auth string
	if step.Auth != nil {
		if auth, err = authconfig.Encode(*step.Auth); err != nil {
			return nil, fmt.Errorf("encode the login for its registry: %w", err)
		}
	}
	switch {
	case step.Action == object.StepCreate:
		created, err := c.ServiceCreate(ctx, client.ServiceCreateOptions{Spec: object.Copy(*step.Spec), EncodedRegistryAuth: auth})
		return created.Warnings, err
	case live == nil:
		return nil, errkind.Errorf(errdefs.ErrNotFound, "it was removed during the release")
	case step.Action == object.StepRemove:
		_, err = c.ServiceRemove(ctx, live.ID, client.ServiceRemoveOptions{})
		return nil, err
	}
	spec := object.Copy(*step.Spec)
	spec.TaskTemplate.ForceUpdate = live.Spec.TaskTemplate.ForceUpdate
	updated, err := c.ServiceUpdate(ctx, live.ID, client.ServiceUpdateOptions{Version: live.Version, Spec: spec, EncodedRegistryAuth: auth})
	return updated.Warnings, err
}

type sendingKey struct{}

// Sending marks the context of the requests that the leader makes for a stored release. They stay within
// its process, so no client can set the mark.
func Sending(ctx context.Context, r *object.Release, step *object.ReleaseStep) context.Context {
	return context.WithValue(ctx, sendingKey{}, r.Origin != 0 || step.Skips)
}

// IsSent reports whether a request is one of a stored release, whose images are pinned already, and
// whether it is to run no job, as in a rollback.
func IsSent(ctx context.Context) (ofRelease, goesBack bool) {
	goesBack, ofRelease = ctx.Value(sendingKey{}).(bool)
	return ofRelease, goesBack
}
