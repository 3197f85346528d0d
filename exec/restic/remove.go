package restic

import (
	"context"
	"slices"

	"skep/exec/restic/repofile"
)

// Remove removes the snapshots with these IDs, and the packs that no other snapshot uses.
func (r *Repository) Remove(ctx context.Context, ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	return r.locked(ctx, true, func(held context.Context) error {
		known, err := r.loadNotes(held)
		if err != nil {
			return err
		}
		if known.needMending() {
			return repofile.Damaged("it has not been mended yet")
		}
		all, err := r.loadSnapshots(held)
		if err != nil {
			return err
		}
		var kept, gone []snapshotFile
		for _, s := range all {
			s.standing = known.standingOf(s.id.String())
			if slices.Contains(ids, s.id.String()) {
				gone = append(gone, s)
			} else {
				kept = append(kept, s)
			}
		}
		return r.remember(held, r.prune(held, kept, gone))
	})
}
