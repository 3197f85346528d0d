package treesync

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"skep/exec/fstree"
	"skep/store/durable"
)

// The names in the state directory.
const (
	// noteFile exists while the copy is whole.
	noteFile = "note"
	// journalFile exists from the commit of a sync until all of it is applied and flushed to disk.
	journalFile = "journal"
	// manifestFile has the stamps of the files that are known to equal the source's.
	manifestFile = "manifest"
	// scratchDir holds what a sync has not committed.
	scratchDir = "scratch"
)

// ReplicaDir is the directory with the data of a copy.
type ReplicaDir string

// State returns the directory beside the data.
func (d ReplicaDir) State() string { return filepath.Clean(string(d)) + ".sync" }

func (d ReplicaDir) file(name string) string { return filepath.Join(d.State(), name) }

func (d ReplicaDir) scratch(name string) string { return filepath.Join(d.State(), scratchDir, name) }

// Note returns the note of the last sync that has committed, or nothing if the copy is not whole.
func (d ReplicaDir) Note() ([]byte, error) {
	if _, err := os.Lstat(string(d)); err != nil {
		return nil, unlessMissing(err)
	}
	// The journal comes first: it is removed after the note is written.
	journal, err := os.Open(d.file(journalFile))
	if err == nil {
		defer journal.Close()
		header, _, headerErr := readJournal(journal)
		return header.Note, headerErr
	}
	if unlessMissing(err) != nil {
		return nil, err
	}
	note, err := os.ReadFile(d.file(noteFile))
	return note, unlessMissing(err)
}

// Recover finishes a sync that has committed, discards one that has not, and returns the note.
func (d ReplicaDir) Recover() ([]byte, error) {
	if _, err := os.Lstat(string(d)); err != nil {
		if unlessMissing(err) != nil {
			return nil, err
		}
		return nil, d.Forget()
	}
	if err := removeAll(d.scratch("")); err != nil {
		return nil, err
	}
	if err := d.replay(nil); err != nil {
		return nil, err
	}
	return d.Note()
}

// Adopt flushes the data to disk, and declares it whole.
func (d ReplicaDir) Adopt(note []byte) error {
	tree, err := fstree.OpenRoot(string(d))
	if err != nil {
		return err
	}
	defer tree.Close()
	if _, err = d.Recover(); err != nil {
		return err
	}
	if err = d.prepare(); err != nil {
		return err
	}
	if err = d.drop(manifestFile); err != nil {
		return err
	}
	return d.publish(tree, note)
}

// Forget removes the state. The note goes first, so that nothing is whole without its journal.
func (d ReplicaDir) Forget() error {
	if _, err := os.Lstat(d.State()); err != nil {
		return unlessMissing(err)
	}
	if err := d.drop(noteFile); err != nil {
		return err
	}
	if err := removeAll(d.State()); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(d.State()))
}

// Delete removes the state and the data.
func (d ReplicaDir) Delete() error {
	if err := d.Forget(); err != nil {
		return err
	}
	return removeAll(string(d))
}

// prepare makes the directories, with an empty one for scratch files.
func (d ReplicaDir) prepare() error {
	if err := removeAll(d.scratch("")); err != nil {
		return err
	}
	for _, dir := range []string{string(d), d.State(), d.scratch("")} {
		if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return nil
}

// drop removes a file of the state durably.
func (d ReplicaDir) drop(name string) error {
	if err := os.Remove(d.file(name)); unlessMissing(err) != nil {
		return err
	}
	return durable.SyncDir(d.State())
}

// publish flushes the data to disk, and then puts the note and a new manifest, if there are such, in place.
func (d ReplicaDir) publish(tree *fstree.Root, note []byte) error {
	if len(note) > 0 {
		if err := os.WriteFile(d.scratch(noteFile), note, 0o600); err != nil {
			return err
		}
	}
	if err := tree.Sync(); err != nil {
		return err
	}
	for _, name := range []string{manifestFile, noteFile} {
		if err := d.promote(name); unlessMissing(err) != nil {
			return err
		}
	}
	return durable.SyncDir(d.State())
}

func (d ReplicaDir) promote(name string) error { return os.Rename(d.scratch(name), d.file(name)) }

// removeAll does not enter mounts.
func removeAll(path string) error {
	parent, err := filepath.EvalSymlinks(filepath.Dir(filepath.Clean(path)))
	if err != nil {
		return unlessMissing(err)
	}
	root, err := fstree.OpenRoot(parent)
	if err != nil {
		return err
	}
	defer root.Close()
	return root.Remove(filepath.Base(path))
}

func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
