package restic

import (
	"context"
	"slices"
)

// Remove removes the snapshots with these IDs, and the packs that no other snapshot uses.
func (r *Repository) Remove(ctx context.Context, ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	return r.locked(ctx, true, func(held context.Context) error {
		all, err := r.loadSnapshots(held)
		if err != nil {
			return err
		}
		var kept, gone []snapshotFile
		for _, s := range all {
			if slices.Contains(ids, s.id.String()) {
				gone = append(gone, s)
			} else {
				kept = append(kept, s)
			}
		}
		return r.prune(held, kept, gone)
	})
}
