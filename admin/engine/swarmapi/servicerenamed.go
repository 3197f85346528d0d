package swarmapi

// The services of a stack may share a volume. But a service that was renamed in its file keeps running under its old name
// unless the deploy prunes it, and Docker's client does not say which services have left the file. So this file looks for
// a new service that is a copy of a running one. 'skep stack deploy' knows the file (package stackplan).

import (
	"context"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/pipeline"
	"skep/store"
	"skep/store/errkind"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// checkRenamed refuses a new service of a stack that does the same as one from an earlier deploy, on the same volume.
func (a *API) checkRenamed(ctx context.Context, c *pipeline.Change) error {
	stack := c.Spec.Labels[volumes.StackLabel]
	if c.Old != nil || !c.Is(pipeline.Request) || stack == "" || len(object.MountsOf(&c.Spec.TaskTemplate)) == 0 {
		return nil
	}
	added, container := pipeline.Drafted(nil, *c.Spec), ContainerOf(*c.Spec)
	for old := range c.State.Services.All() {
		isSingleFellow := old.Spec.Labels[volumes.StackLabel] == stack && object.HasOneTask(&old.Spec)
		if !isSingleFellow || !runsSameCommand(ContainerOf(old.Spec), container) || !ranBeforeThisDeploy(c.State, old) {
			continue
		}
		data := homes.WrittenByBoth(c.State, old, added)
		if data == "" {
			continue
		}
		// A variable may select an application's role, such as web server or worker. The image of a database has only
		// one role, and declares a VOLUME.
		if slices.Equal(ContainerOf(old.Spec).Env, container.Env) || a.declaresVolume(ctx, old) {
			return errkind.Errorf(errdefs.ErrFailedPrecondition, "service %s would run the same program as %s on %s: deploy with --prune if it replaces that service, or %s",
				c.Spec.Name, old.Spec.Name, labelspec.DescribeData(data), volumes.AllowWriters(c.State, added, data))
		}
	}
	return nil
}

// runsSameCommand reports whether two containers run one command, in any versions of one image.
func runsSameCommand(a, b *swarm.ContainerSpec) bool {
	return repositoryOf(a.Image) == repositoryOf(b.Image) && slices.Equal(a.Command, b.Command) && slices.Equal(a.Args, b.Args)
}

func repositoryOf(image string) string {
	named, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return image // an ID
	}
	return named.Name()
}

// ranBeforeThisDeploy reports whether a task of svc has run for longer than Docker's client takes between two services.
func ranBeforeThisDeploy(s *store.Snapshot, svc *object.Service) bool {
	const pause = 2 * time.Second
	for t := range s.Tasks.By(store.ByService, svc.ID) {
		if t.RunningSince != 0 && time.Since(time.Unix(0, t.RunningSince)) > pause {
			return !object.ScaledToZero(&svc.Spec)
		}
	}
	return false
}

// declaresVolume reports whether the image of svc is known to have a VOLUME.
func (a *API) declaresVolume(ctx context.Context, svc *object.Service) bool {
	if a.DeclaredVolumes == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, LookupTimeout)
	defer cancel()
	paths, err := a.DeclaredVolumes(ctx, ContainerOf(svc.Spec).Image, svc.Auth)
	return err == nil && len(paths) > 0
}
