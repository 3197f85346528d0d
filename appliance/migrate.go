package appliance

import (
	"context"

	"github.com/moby/moby/api/types/container"

	"skep/admin/machine"
	"skep/appliance/migrateapi"
)

func migrateRoutes(n *node) []machine.Route {
	return (&migrateapi.API{
		Docker: migrateapi.DockerHost, Dir: n.dir.Join("migrate"), Volumes: n.volumes, Pull: n.transfers.Pull,
		Containers: func(ctx context.Context) ([]container.Summary, error) { return n.containers.List(ctx, true, false) },
	}).Routes()
}
