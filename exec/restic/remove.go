package restic

import (
	"context"
	"slices"

	"skep/exec/restic/repofile"
)

// Remove removes the snapshots with these IDs, and the pack files that no other snapshot uses. It takes the repository's
// exclusive lock.
func (r *Repository) Remove(ctx context.Context, ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	return r.locked(ctx, true, func(held context.Context) error {
		allNotes, err := r.loadNotes(held)
		if err != nil {
			return err
		}
		// Until a damaged repository is repaired (mend.go), its index cannot be trusted to say which packs are needed.
		if allNotes.needMending() {
			return repofile.Damaged("it has not been repaired yet")
		}
		all, err := r.loadSnapshots(held)
		if err != nil {
			return err
		}
		var kept, removed []snapshotFile
		for _, s := range all {
			s.standing = allNotes.standingOf(s.id.String()) // prune tolerates missing data in a snapshot that is known as damaged
			if slices.Contains(ids, s.id.String()) {
				removed = append(removed, s)
			} else {
				kept = append(kept, s)
			}
		}
		// If prune finds damage, remember records it, so that the next backup repairs the repository.
		return r.remember(held, r.prune(held, kept, removed))
	})
}
