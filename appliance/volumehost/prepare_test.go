package volumehost

import (
	"context"
	"math"

	"skep/appliance/wire/volumerpc"
	"skep/exec/volumes"
)

// FreeForSync is what a sync calls while it lacks room.
func (h *Host) FreeForSync(ctx context.Context) bool { return h.freeForSync(ctx, math.MaxInt64) }

// DropSpares is what the owner of a full disk does.
func (h *Host) DropSpares(ctx context.Context) {
	spares, _ := h.Spares(ctx)
	for _, s := range spares {
		_ = s.Drop(ctx)
	}
}

// WhileBuilding calls build in the place of a user's build of the oldest state.
func (h *Host) WhileBuilding(ctx context.Context, build func(context.Context) error) error {
	return h.builds.run(ctx, h.allStates()[0], true, build)
}

// CloneAfter clones an earlier state, and calls meanwhile once the build has begun.
func (h *Host) CloneAfter(ctx context.Context, key string, ref volumerpc.Ref, meanwhile func()) (string, error) {
	return volumes.EarlierKey(ref.ID, 0), h.buildForUser(ctx, key, func(earlier) volumes.Held {
		meanwhile()
		return volumes.Held{Ref: volumes.Ref(ref)}
	})
}
