package volumes

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"skep/store/durable"
)

// A change of role is one write of the metadata and at most one rename of the directory. The write
// decides: [Open] moves a directory to where its metadata say. A directory on its way to be a home
// is renamed first, and every other is written first, so none is mountable in the wrong place.

// disk knows where the store's directories belong, and reads, writes and renames them. Store.mu guards its changes.
type disk struct {
	dir string
	log *slog.Logger
	// trash are directories to delete once mu is released.
	trash []string
	// Deletions has the store's own, and those that others announce.
	Deletions Deletions
	// step is called before each write and rename of a change of role. Tests make it fail.
	step func() error
}

// change runs f with mu held. Afterwards it deletes what f has discarded, which may take long.
func (s *Store) change(f func() error) error {
	s.mu.Lock()
	defer s.Deletions.Begin()()
	err := f()
	s.reindex()
	trash := s.trash
	s.trash = nil
	s.mu.Unlock()
	for _, dir := range trash {
		err = errors.Join(err, os.RemoveAll(dir))
	}
	return err
}

// write makes n the metadata of a directory, which it creates if need be.
func (d *disk) write(dir string, n metadata) error {
	b, err := json.Marshal(n)
	if err == nil {
		err = d.step()
	}
	if err == nil && !exists(filepath.Join(dir, keepFile)) {
		err = d.furnish(dir)
	}
	if err != nil {
		return err
	}
	keep := filepath.Join(dir, keepFile)
	err = durable.ReplaceFile(filepath.Join(dir, metadataFile), b, 0o666)
	// On a full disk, the room that reserve has held is given up for this write.
	if errors.Is(err, unix.ENOSPC) && os.Truncate(keep, 0) == nil {
		err = durable.ReplaceFile(filepath.Join(dir, metadataFile), b, 0o666)
	}
	reserve(keep)
	return err
}

// reserve makes a file hold room for the next write of the metadata, as far as the disk has any.
// A volume must be closed before it can leave a full disk.
func reserve(path string) {
	const room = 32 << 10
	if f, err := os.OpenFile(path, os.O_WRONLY, 0); err == nil {
		_ = unix.Fallocate(int(f.Fd()), 0, 0, room)
		_ = f.Close()
	}
}

// furnish creates a directory with room for data, and marks it.
func (d *disk) furnish(dir string) error {
	if err := d.makeParent(dir); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(dir, dataDir), 0o755); err != nil {
		return err
	}
	return errors.Join(os.WriteFile(filepath.Join(dir, keepFile), nil, 0o600), durable.SyncDir(filepath.Dir(dir)))
}

// makeParent creates the directories above a hidden one.
func (d *disk) makeParent(dir string) error {
	parent := filepath.Dir(dir)
	if exists(parent) {
		return nil
	}
	if err := os.MkdirAll(parent, 0o700); err != nil {
		return err
	}
	return errors.Join(durable.SyncDir(filepath.Dir(parent)), durable.SyncDir(d.dir))
}

// move renames a directory to a name that is free.
func (d *disk) move(from, to string) error {
	if err := errors.Join(d.step(), d.makeParent(to)); err != nil {
		return err
	}
	if exists(to) {
		return fmt.Errorf("move %s: %s already exists", from, to)
	}
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return errors.Join(durable.SyncDir(filepath.Dir(to)), durable.SyncDir(filepath.Dir(from)))
}

// discard renames a directory out of its place, for [Store.change] to delete it. A crash therefore leaves no
// directory with half of its files, and the next start finishes the deletion.
func (d *disk) discard(dir string) error {
	if !exists(dir) {
		return nil
	}
	gone := filepath.Join(d.dir, removed+randomName()[:16])
	err := unmounted(dir, true)
	if err == nil {
		err = d.move(dir, gone)
	}
	if err == nil {
		d.trash = append(d.trash, gone)
		d.tidy(dir)
	}
	return err
}

// tidy removes the hidden directories above one that has left, if they are empty.
func (d *disk) tidy(left string) {
	if parent := filepath.Dir(left); parent != filepath.Clean(d.dir) && unix.Rmdir(parent) == nil {
		_ = unix.Rmdir(filepath.Dir(parent)) // another volume may have something there
	}
}

// relocate writes the metadata and renames the directory, in the order that the top of this file explains. It
// undoes the first of the two if the second fails.
func (d *disk) relocate(old, n metadata) error {
	from, to := d.placeOf(old), d.placeOf(n)
	if n.Swarm != nil && n.Swarm.Role == Home {
		if err := d.move(from, to); err != nil {
			return err
		}
		if err := d.write(to, n); err != nil {
			return errors.Join(err, d.write(to, old), d.move(to, from))
		}
		return nil
	}
	if err := d.write(from, n); err != nil {
		return err
	}
	err := d.move(from, to)
	if err != nil && exists(from) {
		return errors.Join(err, d.write(from, old))
	}
	return nil // if only the flush after the rename has failed, the metadata still decide
}

func fresh() metadata { return metadata{Created: time.Now().UTC().Truncate(time.Second)} }
