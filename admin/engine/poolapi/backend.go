package poolapi

import (
	"context"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/api/types/volume"
)

// Containers describes the node's containers.
type Containers interface {
	List(ctx context.Context, all, size bool) ([]container.Summary, error)
	Inspect(ctx context.Context, ref string, size bool) (container.InspectResponse, error)
}

// Images lists the node's images, and finds the one that a name means for a service.
type Images interface {
	List(ctx context.Context) ([]image.Summary, error)
	Distribution(ctx context.Context, ref string, auth *registry.AuthConfig) (registry.DistributionInspect, error)
}

// Volumes lists the node's volumes.
type Volumes interface {
	List(ctx context.Context, size bool) ([]volume.Volume, error)
}

// Networks lists the node's networks.
type Networks interface {
	List(ctx context.Context) ([]network.Inspect, error)
}

// Machine describes the node's machine.
type Machine interface {
	Info(ctx context.Context) (system.Info, error)
}
