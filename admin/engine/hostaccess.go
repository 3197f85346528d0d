package engine

import (
	"context"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/rights"
	"skep/store"
	"skep/store/errkind"
)

// allowHost refuses callers below admin an option that gives access to the host: with a host
// mount or a device, anyone is root. what names the option; it is empty if there is none.
func allowHost(ctx context.Context, what string) error {
	if what == "" || admin.Caller(ctx).Role >= admin.Admin {
		return nil
	}
	return errkind.Errorf(errdefs.ErrPermissionDenied, "access denied: %s gives access to the host and is for %s", what, admin.Admin)
}

// allow is allowHost for a decision of package rights. For an admin no object is looked up.
func allow[T any](ctx context.Context, decide func(T, rights.Objects) (string, error), req T, o rights.Objects) error {
	if admin.Caller(ctx).Role >= admin.Admin {
		return nil
	}
	what, err := decide(req, o)
	if err != nil {
		return err
	}
	return allowHost(ctx, what)
}

func (a *API) allowContainer(ctx context.Context, req container.CreateRequest) error {
	return allow(ctx, rights.Container, req, a.nodeObjects(ctx))
}

func (a *API) allowService(ctx context.Context, s *store.Snapshot, spec swarm.ServiceSpec) error {
	return allow(ctx, rights.Service, spec, a.swarmObjects(ctx, s))
}

// allowUpdate accepts what the container has already, because clients send back what they have
// read. The runtime refuses to change these settings.
func (a *API) allowUpdate(ctx context.Context, ref string, u *container.UpdateConfig) error {
	denied := allowHost(ctx, rights.Resources(&u.Resources))
	if denied == nil {
		return nil
	}
	c, err := a.Containers.Inspect(ctx, ref, false)
	if err != nil || c.HostConfig != nil && rights.Resources(&c.HostConfig.Resources) != "" {
		return err
	}
	return denied
}

// nodeObjects returns what a container of this node can name.
func (a *API) nodeObjects(ctx context.Context) rights.Objects {
	return rights.Objects{
		Networks: sync.OnceValues(func() ([]network.Inspect, error) { return a.Networks.List(ctx) }),
		Volumes: func() ([]rights.VolumeName, error) {
			names, err := a.guardedVolumes(ctx)
			return appendNamed(nil, names), err
		},
	}
}

// swarmObjects returns what a service can name. The nodes are asked once at most.
func (a *API) swarmObjects(ctx context.Context, s *store.Snapshot) rights.Objects {
	o := a.nodeObjects(ctx)
	o.Volumes = sync.OnceValues(func() ([]rights.VolumeName, error) {
		names, err := a.guardedInSwarm(ctx, s)
		return appendNamed(rights.OfServices(s.Services.All()), names), err
	})
	return o
}

func appendNamed(all []rights.VolumeName, names []string) []rights.VolumeName {
	for _, name := range names {
		all = append(all, rights.Named(name))
	}
	return all
}
