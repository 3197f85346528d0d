package restic

import (
	"context"
	"fmt"

	"skep/exec/restic/backend"
	"skep/store/backupspec"
)

// probeFile is written and deleted to test a target. Its name is fixed, so that a target which cannot delete is left
// with only one such file.
const probeFile = "probe"

// CheckRemoval returns an error if a target allows writing to the named repository, but not deleting. Locks and old
// backups could never be removed there. A target that allows no writes at all passes, because it can still serve a
// restore.
func CheckRemoval(ctx context.Context, target backupspec.Target, name string) error {
	store, err := backend.Open(ctx, target, name)
	if err != nil {
		return fmt.Errorf("open %s: %w", target.Address(name), err)
	}
	defer store.Close()
	return (&Repository{store: store}).CheckRemoval(ctx)
}

// CheckRemoval is the function of that name for an open repository.
func (r *Repository) CheckRemoval(ctx context.Context) error {
	// A target that cannot delete may also refuse to replace the file of an earlier check.
	_, err := r.store.Size(ctx, probeFile)
	exists := err == nil || r.store.Save(ctx, probeFile, []byte("Skep checks that it can delete this file.\n")) == nil
	if !exists {
		return nil // the target is read-only
	}
	if err = r.store.Remove(ctx, probeFile); err != nil {
		return fmt.Errorf("the backup target must allow deleting files, so that locks and old backups can be removed: %w", err)
	}
	return nil
}
