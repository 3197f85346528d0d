package volumes

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// A standby copy keeps earlier states, so that a user can go back to before a mistake. Package treesync stores them as
// differences in the copy's bookkeeping directory, [Held.Work]. This file turns such a state into a directory of its
// own, and disposes of Work when it is no longer needed.
//
// To set data aside is to keep it as an ordinary local volume under a new name, which the swarm no longer uses.

// EarlierKey returns the key of the state of a volume at an instant. It stays the same when the state
// becomes a directory of its own.
func EarlierKey(id string, taken int64) string { return fmt.Sprintf("%s@%d", id, taken) }

// keyOfAside returns the key that identifies a volume that was set aside. A restored earlier state keeps its
// [EarlierKey].
func (d *disk) keyOfAside(meta metadata) string {
	if former := meta.lastClaim(); meta.Restored {
		return EarlierKey(former.ID, former.Taken)
	}
	return keyOf(d.Path(meta.Name))
}

// AddEarlier creates a local volume with an earlier state of a copy. fill must put the files into the empty directory
// data, and flush them to disk. beforeLoss marks the state from before the volume lost most of its data.
func (s *Store) AddEarlier(state Held, beforeLoss bool, fill func(data string) error) (err error) {
	// The volume is built under a name for trash, so that the next start deletes it after a crash.
	dir := filepath.Join(s.dir, removed+randomName()[:16])
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }() // after a success it has been renamed
	if err = s.furnish(dir); err != nil {
		return err
	}
	if err = fill(filepath.Join(dir, dataDir)); err != nil {
		return err
	}
	return s.change(func() error {
		meta := s.asideOf(fresh().as(state.Ref, Copy, state.Taken, state.Lineage))
		meta.Restored = true
		meta.BeforeLoss = beforeLoss
		if err := s.write(dir, meta); err != nil {
			return err
		}
		err := s.move(dir, s.placeOf(meta))
		if !exists(dir) { // the rename has happened, even if a later step of the move has failed
			s.enter(meta)
		}
		return err
	})
}

// discardWork removes the directory Work of a volume whose files will change without package treesync, which makes its
// earlier states invalid. They may be large, and the tasks of a move are waiting, so the deletion runs in the
// background. The next start finishes it if need be.
func (d *disk) discardWork(dir string) error {
	trash, err := d.takeWork(dir)
	if trash != "" {
		d.Deletions.inBackground(func() { _ = os.RemoveAll(trash) })
	}
	return err
}

// takeWork renames the directory Work of a volume to a name for trash, and returns that path, or "" if there is no Work.
// The caller now owns the directory. If it is still there at the next start, it is deleted.
func (d *disk) takeWork(dir string) (taken string, err error) {
	// discard queues the directory for deletion, so we take it off the queue again.
	before := len(d.trash)
	err = d.discard(filepath.Join(dir, workDir))
	if len(d.trash) > before {
		taken = d.trash[before]
	}
	d.trash = d.trash[:before]
	return taken, err
}
