package lease

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// A lease is shared by three kinds of processes on a node: the node's own process sets its terms, a helper process (the
// keeper) renews it, and the containers' shims enforce its deadline. Any of them may restart, so they communicate only
// through files, which are replaced atomically. The package comment explains leases, homes, standbys and promises.

// The files of one lease. The node's process writes the first four, and its keeper the others.
const (
	// termsFile has the [Terms].
	termsFile = "terms"
	// enforcedFile says that the shims of all containers that write to the volume watch the deadline.
	enforcedFile = "enforced"
	// dataFile has the path of a home's data.
	dataFile = "data"
	// shutdownFile says that the machine is ending, and has [Notice.Stopped].
	shutdownFile = "shutdown"
	// deadlineFile has a [Boottime] in nanoseconds, as a decimal number. Shims read it.
	deadlineFile = "deadline"
	// promisedFile has a standby's last promise.
	promisedFile = "promised"
	// secondedFile says that the standby has answered before the term began.
	secondedFile = "seconded"
	// failedFile has [Notice.DiskFailed].
	failedFile = "failed"
	// dismissedFile has the [Boottime] at which the leader has ended the lease, and releasedFile is [Notice.Released].
	dismissedFile = "dismissed"
	releasedFile  = "released"
)

// never is the deadline of a lease that the standby has waived.
const never = time.Duration(math.MaxInt64)

// Dir has a directory for each lease in which a node takes part, named by the volume's ID. It is in
// memory, because the times in it mean nothing after a reboot.
type Dir struct {
	Path string
	// Now is [Boottime].
	Now func() time.Duration
}

// In returns the leases of the node that has a run directory.
func In(runDir string) Dir { return Dir{Path: filepath.Join(runDir, "leases"), Now: Boottime} }

// promised is the content of promisedFile.
type promised struct {
	// At is this node's [Boottime] when it last made a promise.
	At time.Duration
	heard
}

// Deadline returns the path of the file with a volume's deadline. It exists only during a lease.
func (d Dir) Deadline(volume string) string { return filepath.Join(d.Path, volume, deadlineFile) }

// Volumes returns the IDs of the volumes that have a lease here.
func (d Dir) Volumes() (ids []string) {
	entries, _ := os.ReadDir(d.Path) // most nodes have none
	for _, e := range entries {
		if validID(e.Name()) {
			ids = append(ids, e.Name())
		}
	}
	return ids
}

func validID(id string) bool { return id != "" && !strings.ContainsAny(id, "./\x00") }

// States describes all leases.
func (d Dir) States() (all []State) {
	for _, id := range d.Volumes() {
		if s := d.State(id); s.Term != "" {
			all = append(all, s)
		}
	}
	return all
}

// State describes the lease of a volume. Its term is empty if there is none.
func (d Dir) State(volume string) State {
	s := State{Volume: volume}
	t, err := d.open(volume)
	if err != nil {
		return s
	}
	defer t.close()
	s.Term = TermOf(t.Key)
	s.Ask = t.Ask
	// The clock is read first, so that a renewal in between does not look like the end, or a longer silence.
	now := d.Now()
	var deadline time.Duration
	deadline, s.Begun = t.deadline()
	s.Lapsed = s.Begun && deadline <= now
	s.Enforced = t.has(enforcedFile) && deadline != never
	s.Notice = t.notice()
	var p promised
	// A standby that has waived the lease reports no silence, so no leader of any version lets it take over.
	if t.read(promisedFile, &p) == nil && !s.Notice.Shutdown {
		s.Hearing = Hearing{Heard: p.Heard, Silence: max(now-p.At, 0), Notice: p.Notice}
	}
	return s
}

// Lapsed reports whether a volume has a lease here under which no writer may start any more.
func (d Dir) Lapsed(volume string) bool {
	s := d.State(volume)
	return s.Lapsed || s.Notice.Stopped != 0
}

// Replace gives a volume's lease new terms, or ends it if they are nil. It is a compare-and-swap: it fails unless the
// present term is the expected one, or already the new one, so a request that arrives late changes nothing. A new term
// has no deadline until its first promise.
func (d Dir) Replace(volume, expected string, terms *Terms) error {
	if !validID(volume) {
		return fmt.Errorf("invalid volume ID %q", volume)
	}
	present := d.State(volume).Term
	var next string
	if terms != nil {
		next = TermOf(terms.Key)
	}
	if present != expected && present != next {
		return errors.New("the volume's lease has changed on this node since the leader saw it, so the leader's request is out of date")
	}
	if present != next {
		if err := d.remove(volume); err != nil {
			return err
		}
	}
	if terms == nil {
		return nil
	}
	dir := filepath.Join(d.Path, volume)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	return term{dir: root}.write(termsFile, terms)
}

// remove ends a lease atomically, by renaming its directory first. A keeper that still has the directory open cannot
// write into the files of the next term.
func (d Dir) remove(volume string) error {
	ended := filepath.Join(d.Path, volume+".ended")
	if err := os.RemoveAll(ended); err != nil {
		return err
	}
	if err := os.Rename(filepath.Join(d.Path, volume), ended); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.RemoveAll(ended)
}

// Clear ends all leases.
func (d Dir) Clear() error { return os.RemoveAll(d.Path) }

// NoteEnforced records that all containers that write to a volume will be killed when its lease lapses. It fails unless
// the present term has the given name.
func (d Dir) NoteEnforced(volume, name string) error {
	t, err := d.open(volume)
	if err != nil {
		return err
	}
	defer t.close()
	if TermOf(t.Key) != name {
		return errors.New("the volume's lease was changed concurrently")
	}
	return t.write(enforcedFile, true)
}

// term is the open directory of a lease. All of its files are of the same term.
type term struct {
	Terms
	dir *os.Root
}

func (d Dir) open(volume string) (t term, err error) {
	if !validID(volume) {
		return t, fs.ErrNotExist
	}
	if t.dir, err = os.OpenRoot(filepath.Join(d.Path, volume)); err != nil {
		return t, err
	}
	if err = t.read(termsFile, &t.Terms); err != nil {
		t.close()
	}
	return t, err
}

func (t term) close() { _ = t.dir.Close() } // nothing is written through it

// deadline returns the term's deadline. begun is false if it has none yet.
func (t term) deadline() (at time.Duration, begun bool) {
	err := t.read(deadlineFile, &at)
	return at, !errors.Is(err, fs.ErrNotExist) // an unreadable deadline is 0, and so has passed
}

func (t term) has(name string) bool {
	_, err := t.dir.Stat(name)
	return err == nil
}

func (t term) read(name string, v any) error {
	b, err := t.dir.ReadFile(name)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, v)
}

func (t term) write(name string, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	draft := name + "." + strconv.Itoa(os.Getpid()) // two keepers run for a moment of each upgrade
	if err = t.dir.WriteFile(draft, b, 0o600); err != nil {
		return err
	}
	return t.dir.Rename(draft, name)
}
