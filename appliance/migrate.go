package appliance

import (
	"context"

	"github.com/moby/moby/api/types/container"

	"skep/admin/api"
	"skep/appliance/migrateapi"
)

func (w *workloads) migrateRoutes() []api.Route {
	return (&migrateapi.API{
		Docker: migrateapi.DockerHost, Dir: w.machine.dir.Join("migrate"), Volumes: w.volumes, Pull: w.images.transfers.Pull,
		Containers: func(ctx context.Context) ([]container.Summary, error) { return w.containers.List(ctx, true, false) },
		Inspect: func(ctx context.Context, id string) (container.InspectResponse, error) {
			return w.containers.Inspect(ctx, id, false)
		},
		Firewall: func(ctx context.Context) (string, error) { return w.network.Own.FirewallNow(ctx) },
	}).Routes()
}
