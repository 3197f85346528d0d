package hostaccess

import (
	"context"
	"os"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/volume"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/admin/engine/swarmstate"
	"skep/admin/rights"
	"skep/store"
	"skep/store/custody"
	"skep/store/errkind"
	"skep/store/httproute/dnsjob"
)

// Guard checks the requests that name networks or volumes.
type Guard struct {
	Router   *httpapi.Router
	Swarm    swarmstate.Membership
	State    *swarmstate.State
	Nodes    *remote.Client
	Networks interface {
		List(ctx context.Context) ([]network.Inspect, error)
	}
	Volumes interface {
		List(ctx context.Context, size bool) ([]volume.Volume, error)
	}
}

// AllowHost refuses callers below admin an option that gives access to the host: with a host
// mount or a device, anyone is root. what names the option; it is empty if there is none.
func AllowHost(ctx context.Context, what string) error {
	if what == "" || admin.Caller(ctx).Role >= admin.Admin {
		return nil
	}
	return errkind.Errorf(errdefs.ErrPermissionDenied, "access denied: %s gives access to the host and requires the %s role", what, admin.Admin)
}

// Allow is [AllowHost] for a decision of package rights. For an admin no object is looked up.
func Allow[T any](ctx context.Context, decide func(T, rights.Objects) (string, error), req T, o rights.Objects) error {
	if admin.Caller(ctx).Role >= admin.Admin {
		return nil
	}
	what, err := decide(req, o)
	if err != nil {
		return err
	}
	return AllowHost(ctx, what)
}

// AllowContainer refuses a container with access to the host, unless the caller is an admin.
func (gd *Guard) AllowContainer(ctx context.Context, req container.CreateRequest) error {
	if err := Allow(ctx, rights.Container, req, gd.NodeObjects(ctx)); err != nil || req.HostConfig == nil {
		return err
	}
	for _, b := range req.HostConfig.Binds {
		// A bind creates a missing source, and a folder in place of these files would break the machine's programs.
		if source, ok := rights.ZoneFile(b); ok && isMissing(source) {
			return AllowHost(ctx, "the mount of "+source+", which this node would have to create (set the variable TZ instead),")
		}
	}
	return nil
}

func isMissing(path string) bool {
	_, err := os.Stat(path)
	return err != nil
}

// AllowService refuses a service with access to the host, unless the caller is an admin.
func (gd *Guard) AllowService(ctx context.Context, s *store.Snapshot, spec swarm.ServiceSpec) error {
	return Allow(ctx, rights.Service, spec, gd.SwarmObjects(ctx, s))
}

// Restricts reports whether nodes have to check the volumes of a service that the caller writes.
// [Guard.AllowService] sees only those that exist now, on nodes that are ready.
func Restricts(ctx context.Context, spec swarm.ServiceSpec) bool {
	return admin.Caller(ctx).Role < admin.Admin && rights.NamesVolumes(spec)
}

// NodeObjects returns what a container of this node can name.
func (gd *Guard) NodeObjects(ctx context.Context) rights.Objects {
	return rights.Objects{
		Networks: sync.OnceValues(func() ([]network.Inspect, error) { return gd.Networks.List(ctx) }),
		Volumes: func() ([]rights.VolumeName, error) {
			names, err := gd.guardedVolumes(ctx)
			return appendNamed(nil, names), err
		},
	}
}

// SwarmObjects returns what a service can name. The nodes are asked once at most.
func (gd *Guard) SwarmObjects(ctx context.Context, s *store.Snapshot) rights.Objects {
	o := gd.NodeObjects(ctx)
	o.Volumes = sync.OnceValues(func() ([]rights.VolumeName, error) {
		names, err := gd.guardedInSwarm(ctx, s)
		return appendNamed(rights.OfServices(s.Services.All()), names), err
	})
	return withSecrets(o, s)
}

// withSecrets adds the functions that recognise secrets which only admins may mount: those of DNS providers'
// jobs, and backup targets.
func withSecrets(o rights.Objects, s *store.Snapshot) rights.Objects {
	o.DNS = func(id string) bool {
		secret, ok := s.Secrets.Get(id)
		return ok && dnsjob.Owns(secret.Spec.Annotations)
	}
	o.Target = func(id string) string {
		secret, ok := s.Secrets.Get(id)
		forAdmins := ok && custody.OnlyAdminsUse(s, secret)
		if forAdmins && !o.DNS(id) {
			return secret.Spec.Name
		}
		return ""
	}
	return o
}

func appendNamed(all []rights.VolumeName, names []string) []rights.VolumeName {
	for _, name := range names {
		all = append(all, rights.Named(name))
	}
	return all
}
