package record

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"skep/store/durable"
)

// damagedDir has the containers whose record cannot be read, each with all its files. They
// are kept for the user and never read again.
func (st *Store) damagedDir() string { return st.Dirs.Data + durable.DamagedSuffix }

// Warnings returns a line for each container that was set aside.
func (st *Store) Warnings() []string {
	entries, err := os.ReadDir(st.damagedDir())
	if err != nil {
		return nil // there are none
	}
	var list []string
	for _, d := range entries {
		// The key of this problem is made from the sentence, so it must not change.
		list = append(list, fmt.Sprintf("container %.12s is lost: its record cannot be read. Its files are kept in %s; delete that directory when nobody needs them",
			d.Name(), filepath.Join(st.damagedDir(), d.Name())))
	}
	return list
}

// Damaged are the containers whose record cannot be read.
type Damaged struct {
	Why map[string]error // by ID
	// otherKey counts the records that were not sealed with the node's key.
	otherKey int
}

// Note adds a container whose record could not be read because of err.
func (d *Damaged) Note(st *Store, id string, err error) {
	d.Why[id] = err
	if b, err := os.ReadFile(filepath.Join(st.Dirs.Dir(id), recordFile)); err == nil && len(b) > 0 && !st.Sealer.Current(b) {
		d.otherKey++
	}
}

// WrongKey returns an error if none of several records opens, and none was sealed with this
// node's key: then the key is wrong, and the records are not damaged.
func (d *Damaged) WrongKey(whole int) error {
	if whole > 0 || d.otherKey < 2 || d.otherKey < len(d.Why) {
		return nil
	}
	for _, err := range d.Why {
		return fmt.Errorf("cannot decrypt any container record with this node's key: %w", err)
	}
	return nil
}

// LoadState reads the state of a container. If the file is damaged, the container counts as
// one that ran, until the shim or its exit file shows more.
func (st *Store) LoadState(ctx context.Context, r *Container) Status {
	var s Status
	err := st.read(r.ID, stateFile, &s)
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		return s // it was never started, or the machine lost power when it had just been
	}
	aside, asideErr := durable.SetAside(filepath.Join(st.Dirs.Dir(r.ID), stateFile))
	st.Logger.WarnContext(ctx, "lost the state of a container: its state file cannot be read", "container", r.ID[:12], "err", err, "kept", aside, "kept_err", asideErr)
	return Status{Running: true, StartedAt: r.Created}
}

// HasState reports whether a container has a state file. Without a record that means that
// the record was lost: a creation writes it before the state, and a removal deletes it after.
func (st *Store) HasState(id string) bool {
	_, err := os.Stat(filepath.Join(st.Dirs.Dir(id), stateFile))
	return err == nil
}

// SetAside moves the files of a container with a damaged record to where they are kept.
func (st *Store) SetAside(id string) (to string, err error) {
	to = filepath.Join(st.damagedDir(), id)
	return to, errors.Join(os.MkdirAll(st.damagedDir(), 0o711), os.RemoveAll(to), os.Rename(st.Dirs.Dir(id), to))
}
