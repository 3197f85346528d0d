package swarmapi

// Different programs often share files on purpose. But two services that run one program on the same data are usually a
// mistake that corrupts a database: a file that was deployed under two stack names, or a service that was renamed while
// the old one keeps running. We call them twins.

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

// checkTwins refuses a change that makes its service the twin of one with a single task.
func (a *API) checkTwins(ctx context.Context, c *pipeline.Change) error {
	if len(object.MountsOf(&c.Spec.TaskTemplate)) == 0 {
		return nil
	}
	next, stack := pipeline.Drafted(c.Old, *c.Spec), c.Spec.Labels[volumes.StackLabel]
	for other := range c.State.Services.All() {
		data := dataOfTwins(c.State, other, next)
		if data == "" || c.Old != nil && dataOfTwins(c.State, other, c.Old) != "" {
			continue
		}
		remedy := "give it data of its own"
		if isFellow := stack != "" && other.Spec.Labels[volumes.StackLabel] == stack; isFellow {
			if !a.looksRenamed(ctx, c, other) {
				continue // the services of one file share what they name
			}
			remedy = "deploy with --prune if it replaces that service"
		}
		return errkind.Errorf(errdefs.ErrFailedPrecondition, "service %s would run the same program as %s on %s: %s, or %s",
			c.Spec.Name, other.Spec.Name, labelspec.DescribeData(data), remedy, volumes.AllowWriters(c.State, next, data))
	}
	return nil
}

// dataOfTwins returns the volume or directory on which svc could run the program of single, a service with one task, or "".
func dataOfTwins(s *store.Snapshot, single, svc *object.Service) string {
	areTwo := single.ID != svc.ID && !single.PendingDelete
	bothRun := !object.ScaledToZero(&single.Spec) && !object.ScaledToZero(&svc.Spec)
	if !areTwo || !bothRun || !object.HasOneTask(&single.Spec) || !runsSameCommand(ContainerOf(single.Spec), ContainerOf(svc.Spec)) {
		return ""
	}
	data := homes.WrittenByBoth(s, single, svc)
	if data == "" {
		return ""
	}
	// The members of a replicated database use one path, each on a node of its own.
	first, second := object.NewPlacement(single.Spec.TaskTemplate.Placement), object.NewPlacement(svc.Spec.TaskTemplate.Placement)
	for n := range s.Nodes.All() {
		if first.Allows(n) && second.Allows(n) {
			return data
		}
	}
	return ""
}

// looksRenamed reports whether the service of c is probably old, a twin in its stack, under a new name. Docker's client
// does not say which services have left the file. 'skep stack deploy' does (package stackplan).
func (a *API) looksRenamed(ctx context.Context, c *pipeline.Change, old *object.Service) bool {
	if c.Old != nil || !c.Is(pipeline.Request) || !ranBeforeThisDeploy(c.State, old) {
		return false
	}
	// A variable may select an application's role, such as web server or worker. The image of a database has only one
	// role, and declares a VOLUME.
	return slices.Equal(ContainerOf(old.Spec).Env, ContainerOf(*c.Spec).Env) || len(a.declaredPaths(ctx, &old.Spec, old.Auth)) > 0
}

// runsSameCommand reports whether two containers run one command, in any versions of one image.
func runsSameCommand(a, b *swarm.ContainerSpec) bool {
	return slices.Equal(a.Command, b.Command) && slices.Equal(a.Args, b.Args) && repositoryOf(a.Image) == repositoryOf(b.Image)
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
			return true
		}
	}
	return false
}
