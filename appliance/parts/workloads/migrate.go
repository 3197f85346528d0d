package workloads

import (
	"context"

	"github.com/moby/moby/api/types/container"

	"skep/admin/api"
	"skep/appliance/migrateapi"
)

// MigrateRoutes returns the routes for a migration from Docker on this machine.
func (w *Workloads) MigrateRoutes() []api.Route {
	return (&migrateapi.API{
		Docker: migrateapi.DockerHost, Dir: w.machine.Dir.Join("migrate"), Volumes: w.Volumes, Pull: w.images.Transfers.Pull,
		Containers: func(ctx context.Context) ([]container.Summary, error) { return w.Containers.List(ctx, true, false) },
		Inspect: func(ctx context.Context, id string) (container.InspectResponse, error) {
			return w.Containers.Inspect(ctx, id, false)
		},
		Firewall: func(ctx context.Context) (string, error) { return w.network.Own.FirewallNow(ctx) },
	}).Routes()
}
