package volumes

import (
	"context"
	"slices"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
)

// syncForMove runs one sync of a move, that is, one transfer of a volume's data to the node that it moves to. A move
// must transfer the volume as it is, even if the tasks have deleted most of its files.
//
// A target that runs an older version of Skep refuses such a sync, because it keeps no earlier states and would lose
// those files for good. syncForMove then sets the target's copy aside (renames it, and keeps it for the user), and
// repeats the sync.
func (j *job) syncForMove(ctx context.Context, round volumerpc.Round) (volumerpc.Result, error) {
	sent, err := j.nodes.Copy(ctx, round, j.progress)
	if err == nil || errdefs.IsUnavailable(err) {
		return sent, err
	}
	// The target's inventory shows whether that is why the sync failed. If the target does not respond, the inventory is
	// empty, and the sync's own error is returned.
	listCtx, cancel := context.WithTimeout(ctx, inventoryTimeout)
	defer cancel()
	inventory, _ := j.nodes.List(listCtx, j.node, backedUpOn(j.snap, j.node)...)
	refusedToShrink := func(h volumerpc.Held) bool { return h.ID == j.ref.ID && h.Shrinks }
	i := slices.IndexFunc(inventory.Held, refusedToShrink)
	if i < 0 {
		return sent, err
	}
	if held := inventory.Held[i]; held.Whole() {
		if err := j.nodes.SetAside(ctx, j.node, held.Ref, held.Role, false); err != nil {
			return sent, err
		}
	}
	// Shrinking is safe now: the target has either no copy, or an incomplete one that cannot be used.
	round.MayShrink = true
	return j.nodes.Copy(ctx, round, j.progress)
}
