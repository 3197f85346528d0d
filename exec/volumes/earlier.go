package volumes

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// Package treesync keeps the earlier states of a copy in its directory Work. They stay with a copy that is set
// aside, until something writes to it.

// EarlierKey returns the key of the state of a volume at an instant. It stays the same when the state
// becomes a directory of its own.
func EarlierKey(id string, taken int64) string { return fmt.Sprintf("%s@%d", id, taken) }

// keyOfAside returns the key of a volume that was set aside.
func (c catalog) keyOfAside(n metadata) string {
	if was := n.lastClaim(); n.Restored {
		return EarlierKey(was.ID, was.Taken)
	}
	return keyOf(c.store.Path(n.Name))
}

// AddEarlier sets an earlier state of a copy aside as a local volume. fill puts the files into an empty
// directory, and syncs them. A crash before the end leaves nothing.
func (s *Store) AddEarlier(state Held, beforeLoss bool, fill func(data string) error) (err error) {
	dir := filepath.Join(s.cfg.Dir, removed+randomName()[:16])
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }() // after a success it is elsewhere
	if err = s.furnish(dir); err != nil {
		return err
	}
	if err = fill(filepath.Join(dir, dataDir)); err != nil {
		return err
	}
	return s.change(func() error {
		n := s.asideOf(fresh().as(state.Ref, Copy, state.Taken, state.Lineage))
		n.Restored = true
		n.BeforeLoss = beforeLoss
		if err := s.write(dir, n); err != nil {
			return err
		}
		err := s.move(dir, s.placeOf(n))
		if !exists(dir) {
			s.enter(n)
		}
		return err
	})
}

// discardWork removes the directory Work of a volume. Its earlier states may be large, and a move's tasks
// are waiting, so it is deleted in the background. The next start finishes that if need be.
func (d *disk) discardWork(dir string) error {
	gone, err := d.takeWork(dir)
	if gone != "" {
		go func() { _ = os.RemoveAll(gone) }()
	}
	return err
}

// takeWork moves the directory Work of a volume out of it, and returns where it is, or "" if there is none.
// The next start deletes it.
func (d *disk) takeWork(dir string) (taken string, err error) {
	before := len(d.trash)
	err = d.discard(filepath.Join(dir, workDir))
	if len(d.trash) > before {
		taken = d.trash[before]
	}
	d.trash = d.trash[:before]
	return taken, err
}
