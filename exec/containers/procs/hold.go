package procs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/opencontainers/cgroups"

	"skep/store/pace"
)

// heldFile is in the run directory of a container that the node has frozen for a snapshot. It has
// the path of the container's freezer, unless a user has paused the container, too.
const heldFile = "frozen"

// haltTime is how long one try to freeze a container takes at most.
const haltTime = 250 * time.Millisecond

// ErrRestless is the error for processes that have not come to a halt. A process that waits for its disk cannot be frozen.
var ErrRestless = errors.New("a process cannot be interrupted, perhaps because it waits for a slow disk")

// Hold freezes a container, and notes that no user has asked for it. It gives up when ctx ends. After an error, too, the
// caller must call [Table.Release].
func (t *Table) Hold(ctx context.Context, id string, paused bool) error {
	m, err := t.cgroupManager(id)
	if err == nil {
		dir := m.Path("freezer")
		if paused {
			dir = ""
		}
		err = os.WriteFile(t.heldPath(id), []byte(dir), 0o600)
	}
	if err == nil {
		err = halt(ctx, m.Path("freezer"))
	}
	if err != nil {
		return fmt.Errorf("freeze container %.12s: %w", id, err)
	}
	return nil
}

// halt freezes a cgroup. The library would wait up to ten seconds for one process, while the others are frozen already.
func halt(ctx context.Context, dir string) error {
	control, frozen, status, halted := "freezer.state", "FROZEN", "freezer.state", "FROZEN"
	if cgroups.IsCgroup2UnifiedMode() {
		control, frozen, status, halted = "cgroup.freeze", "1", "cgroup.events", "frozen 1"
	}
	ctx, cancel := context.WithTimeout(ctx, haltTime)
	defer cancel()
	for {
		// With cgroup v1, a process that is forked meanwhile may need another write.
		if err := cgroups.WriteFile(dir, control, frozen); err != nil {
			return err
		}
		if text, err := cgroups.ReadFile(dir, status); err != nil || strings.Contains(text, halted) {
			return err
		}
		if pace.Pause(ctx, 200*time.Microsecond) != nil {
			return ErrRestless
		}
	}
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
