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
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/pipeline"
	"skep/store"
	"skep/store/datastore"
	"skep/store/errkind"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// checkTwins refuses a change that makes its service the twin of one with a single task, in all or on each node.
func (a *API) checkTwins(ctx context.Context, c *pipeline.Change) error {
	if len(volumes.AllMounts(c.State, c.Spec.Name, &c.Spec.TaskTemplate)) == 0 {
		return nil
	}
	next, stack := pipeline.Drafted(c.Old, *c.Spec), c.Spec.Labels[volumes.StackLabel]
	for other := range c.State.Services.All() {
		data := a.dataOfTwins(ctx, c.State, other, next)
		if data == "" || c.Old != nil && a.dataOfTwins(ctx, c.State, other, c.Old) != "" {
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

// dataOfTwins returns the volume or directory on which svc could run the program of first, or "".
func (a *API) dataOfTwins(ctx context.Context, s *store.Snapshot, first, svc *object.Service) string {
	areTwo := first.ID != svc.ID && !first.PendingDelete
	bothRun := !object.ScaledToZero(&first.Spec) && !object.ScaledToZero(&svc.Spec)
	writesAlone := object.HasOneTask(&first.Spec) || first.Spec.Mode.Global != nil
	if !areTwo || !bothRun || !writesAlone {
		return ""
	}
	data := homes.WrittenByBoth(s, first, svc)
	if data == "" || !a.runsSameProgram(ctx, first, ContainerOf(svc.Spec)) {
		return ""
	}
	// The members of a replicated database use one path, each on a node of its own.
	ofFirst, ofSecond := object.NewPlacement(first.Spec.TaskTemplate.Placement), object.NewPlacement(svc.Spec.TaskTemplate.Placement)
	for n := range s.Nodes.All() {
		if ofFirst.Allows(n) && ofSecond.Allows(n) {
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

// runsSameProgram reports whether a container runs the command of svc, in any version of its image. The arguments of
// a data store do not count, because they usually only tune it.
func (a *API) runsSameProgram(ctx context.Context, svc *object.Service, theirs *swarm.ContainerSpec) bool {
	own := ContainerOf(svc.Spec)
	if repositoryOf(own.Image) != repositoryOf(theirs.Image) || !slices.Equal(own.Command, theirs.Command) {
		return false
	}
	if slices.Equal(own.Args, theirs.Args) {
		return true
	}
	return a.IsDataStore(ctx, own.Image, svc.Auth)
}

// IsDataStore reports whether an image is known to be that of a data store.
func (a *API) IsDataStore(ctx context.Context, image string, auth *registry.AuthConfig) bool {
	if a.ExposedPorts == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, LookupTimeout)
	defer cancel()
	ports, _ := a.ExposedPorts(ctx, image, auth) // an outage of its registry must refuse no change
	return datastore.Is(ports)
}

// checkNewReplicas refuses a new data store whose replicas would all write to a swarm volume. The volume allows several
// writers if other services of its stack mount it, and after 'stack rm' nothing shows that the data store had one task.
func (a *API) checkNewReplicas(ctx context.Context, c *pipeline.Change) error {
	if c.Old != nil || !c.Is(pipeline.Request) || c.Spec.Mode.Replicated == nil || object.HasOneTask(c.Spec) {
		return nil
	}
	svc := pipeline.Drafted(nil, *c.Spec)
	if name := volumes.WrittenByReplicas(c.State, svc); name != "" && a.IsDataStore(ctx, ContainerOf(*c.Spec).Image, c.Auth) {
		return errkind.Errorf(errdefs.ErrFailedPrecondition, "all replicas of service %s would write to volume %s, and most databases are corrupted by a second writer: keep one replica, or %s",
			c.Spec.Name, name, volumes.AllowWriters(c.State, svc, name))
	}
	return nil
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
