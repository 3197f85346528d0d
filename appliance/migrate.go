package appliance

import (
	"context"

	"github.com/moby/moby/api/types/container"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/appliance/migrateapi"
)

func migrateProblems(n *node) []problems.Problem { return migrateapi.Problems(n.dir.Join("migrate")) }

func migrateRoutes(n *node) []api.Route {
	return (&migrateapi.API{
		Docker: migrateapi.DockerHost, Dir: n.dir.Join("migrate"), Volumes: n.volumes, Pull: n.transfers.Pull,
		Containers: func(ctx context.Context) ([]container.Summary, error) { return n.containers.List(ctx, true, false) },
		Inspect: func(ctx context.Context, id string) (container.InspectResponse, error) {
			return n.containers.Inspect(ctx, id, false)
		},
		Firewall: func(ctx context.Context) (string, error) { return n.network.Own.FirewallNow(ctx) },
	}).Routes()
}
