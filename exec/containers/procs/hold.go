package procs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/opencontainers/cgroups"
)

// heldFile is in the run directory of a container that the node has frozen for a snapshot.
const heldFile = "frozen"

// Hold freezes a container, and notes that no user has asked for it.
func (t *Table) Hold(id string) error {
	m, err := t.cgroupManager(id)
	if err = errors.Join(err, os.WriteFile(t.heldPath(id), nil, 0o600)); err == nil {
		err = m.Freeze(cgroups.Frozen)
	}
	if err != nil {
		return fmt.Errorf("freeze container %.12s: %w", id, err)
	}
	return nil
}

// Release undoes [Table.Hold], also that of an earlier run of the node. A container that a user has
// paused stays frozen.
func (t *Table) Release(id string, paused bool) {
	if _, err := os.Lstat(t.heldPath(id)); err != nil {
		return
	}
	if !paused {
		t.Thaw(id)
	}
	_ = os.Remove(t.heldPath(id)) // the next start empties the directory
}

func (t *Table) heldPath(id string) string { return filepath.Join(t.Dirs.RunDir(id), heldFile) }
