package procs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/opencontainers/cgroups"
)

// heldFile is in the run directory of a container that the node has frozen for a snapshot. It has
// the path of the container's freezer, unless a user has paused the container, too.
const heldFile = "frozen"

// ErrRestless is the error for processes that have not come to a halt, and run again. A process that waits for its disk
// cannot be frozen, and with cgroup v1 the library gives it only a quarter of a second.
var ErrRestless = errors.New("a process cannot be interrupted, perhaps because it waits for a slow disk")

// Hold freezes a container, and notes that no user has asked for it.
func (t *Table) Hold(id string, paused bool) error {
	m, err := t.cgroupManager(id)
	if err == nil {
		dir := m.Path("freezer")
		if paused {
			dir = ""
		}
		err = os.WriteFile(t.heldPath(id), []byte(dir), 0o600)
	}
	if err == nil {
		err = m.Freeze(cgroups.Frozen)
	}
	if err != nil && err.Error() == "unable to freeze" { // the library has no value for this error
		err = ErrRestless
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

// Holds reports whether a container has stayed frozen since [Table.Hold].
func (t *Table) Holds(id string) bool {
	note, err := os.ReadFile(t.heldPath(id))
	return err == nil && string(note) != abandoned
}

func (t *Table) heldPath(id string) string { return filepath.Join(t.Dirs.RunDir(id), heldFile) }

// abandoned replaces the path in a [heldFile] before [ThawHeld] thaws the container.
const abandoned = "abandoned"

// ThawHeld thaws the containers that a node's process has frozen for snapshots, on behalf of that
// process. If it is still alive, [Table.Holds] tells it that its snapshot is void.
func ThawHeld(runDir string) (err error) {
	entries, _ := os.ReadDir(filepath.Join(runDir, "containers")) // then no container runs
	for _, e := range entries {
		path := filepath.Join(runDir, "containers", e.Name(), heldFile)
		dir, _ := os.ReadFile(path) // most containers have none
		if !filepath.IsAbs(string(dir)) {
			continue
		}
		file, value := "freezer.state", "THAWED"
		if cgroups.IsCgroup2UnifiedMode() {
			file, value = "cgroup.freeze", "0"
		}
		err = errors.Join(err, os.WriteFile(path, []byte(abandoned), 0o600), cgroups.WriteFile(string(dir), file, value))
	}
	return err
}
