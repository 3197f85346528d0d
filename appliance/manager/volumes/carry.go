package volumes

import (
	"context"
	"slices"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
)

// carry runs one round of copying for a move. A move must transfer the volume as it is, even if the tasks
// have deleted most of its files.
//
// A target that runs an earlier version of Skep refuses such a round, because it keeps no earlier states and
// would lose those files for good. carry then sets the target's copy aside, which keeps the files, and
// repeats the round.
func (j *job) carry(ctx context.Context, round volumerpc.Round) (volumerpc.Result, error) {
	sent, err := j.nodes.Copy(ctx, round, j.progress)
	if err == nil || errdefs.IsUnavailable(err) {
		return sent, err
	}
	// The target's inventory shows whether that is why the round failed. If the target does not answer,
	// the inventory is empty, and the round's own error is returned.
	listCtx, cancel := context.WithTimeout(ctx, surveyTimeout)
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
