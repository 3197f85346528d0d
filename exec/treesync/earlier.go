package treesync

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"skep/store/durable"
)

// A standby copy faithfully repeats an accidental deletion, so it keeps earlier states to go back to. A sync, which is
// one update of the copy, changes files in place, so neither hard links nor, on ext4, clones can preserve the old tree.
// Instead the sync saves the data that it is about to overwrite or remove. An earlier state is therefore a reverse
// difference from the next state:
//
//	oldest state <- ... <- newest state <- the copy itself
//
// A note is an opaque value that identifies one version of the copy. Each state records its own note and that of the
// next, so the states form a chain that ends at the copy's present note. A directory that is not on that chain is a
// stray, and is ignored: the state of a sync that has not committed, the remains of a merge, or all states after a
// sync that has saved none.

// earlierDir, in the state directory, has a numbered directory for each earlier state.
const earlierDir = "earlier"

// ErrNoState is the error for an earlier state that a copy does not have.
var ErrNoState = errors.New("the volume's standby copy no longer has that earlier state")

// Earlier is a state that a copy once had, and that [ReplicaDir.Restore] can bring back.
type Earlier struct {
	// Note and Contents are those of the copy then, Next and NextContents those of the following state.
	Note, Next             []byte
	Contents, NextContents Contents

	dir string
}

// Dir returns the directory with the state's files, so that the caller can measure its use of the disk.
func (e Earlier) Dir() string { return e.dir }

// KeepsEarlier reports whether a copy has earlier states, or has had some. It is cheap.
func (d ReplicaDir) KeepsEarlier() bool {
	_, err := os.Lstat(d.file(earlierDir))
	return err == nil
}

// Earlier returns the earlier states of a copy, the oldest first. It does not wait for a merge, and may
// miss some during one.
func (d ReplicaDir) Earlier() []Earlier {
	chain, _ := d.ReadEarlier() // states that cannot be read cannot be restored either
	return chain
}

// ReadEarlier is [ReplicaDir.Earlier] for a caller that must not take a read error for a copy without states.
func (d ReplicaDir) ReadEarlier() ([]Earlier, error) {
	chain, _, err := d.chain()
	return chain, err
}

// chain returns the states that lead back from the copy, the oldest first, and the directories of the others.
func (d ReplicaDir) chain() (chain []Earlier, stray []string, err error) {
	dirs, err := os.ReadDir(d.file(earlierDir))
	if err != nil {
		return nil, nil, unlessMissing(err)
	}
	note, err := d.Note()
	if err != nil {
		return nil, nil, err
	}
	var all []Earlier
	for _, entry := range dirs {
		dir := filepath.Join(d.file(earlierDir), entry.Name())
		stray = append(stray, dir)
		x, err := openIndex(dir)
		if err == nil {
			all = append(all, x.Earlier)
			x.close()
		} else if unlessMissing(err) != nil && !errors.Is(err, ErrRecordDamaged) {
			return nil, nil, err // the state may be intact, and a stray would be deleted
		}
	}
	for {
		// Follow the notes backwards from the copy. If two states have the same Next, a merge was interrupted
		// before it deleted the newer one. all is sorted by age, so we find the older, which has the data of both.
		i := slices.IndexFunc(all, func(e Earlier) bool { return bytes.Equal(e.Next, note) })
		if i < 0 {
			return chain, stray, nil
		}
		found := all[i]
		chain = slices.Insert(chain, 0, found)
		stray = slices.DeleteFunc(stray, func(dir string) bool { return dir == found.dir })
		note = found.Note
		all = all[:i]
	}
}

// withChain locks the earlier states against other changes, and calls use with them. Without wait it fails if they are
// locked. It calls nothing if the copy never had a state.
func (d ReplicaDir) withChain(wait bool, use func(chain []Earlier, stray []string) error) error {
	how := unix.LOCK_EX
	if !wait {
		how |= unix.LOCK_NB
	}
	lock, err := lockDir(d.file(earlierDir), how)
	if err != nil {
		return unlessMissing(err)
	}
	defer lock.Close()
	chain, stray, err := d.chain()
	if err != nil {
		return err
	}
	return use(chain, stray)
}

// lockDir locks a directory until the result is closed.
func lockDir(dir string, how int) (*os.File, error) {
	lock, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err = unix.Flock(int(lock.Fd()), how); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", dir, err), lock.Close())
	}
	return lock, nil
}

// hold keeps [ReplicaDir.Thin] from this state and all later ones, until the result is closed.
func (e Earlier) hold() (*os.File, error) { return lockDir(e.dir, unix.LOCK_SH) }

func (e Earlier) isHeld() bool {
	lock, err := lockDir(e.dir, unix.LOCK_EX|unix.LOCK_NB)
	if err == nil {
		_ = lock.Close() // nothing was written
	}
	return errors.Is(err, unix.EWOULDBLOCK)
}

// addEarlier moves the new state in dir to the end of the numbered directories. It joins the chain when its sync
// commits. The strays are deleted first: no note leads to them, so they cannot be restored.
func (d ReplicaDir) addEarlier(dir string) (added string, err error) {
	if err = os.MkdirAll(d.file(earlierDir), 0o700); err != nil {
		return "", err
	}
	err = d.withChain(true, func(chain []Earlier, stray []string) error {
		if err := removeEach(stray); err != nil {
			return err
		}
		added = d.nextDir(chain)
		return os.Rename(dir, added)
	})
	return added, err
}

// nextDir returns the directory for a state that follows a chain.
func (d ReplicaDir) nextDir(chain []Earlier) string {
	var last uint64
	if len(chain) > 0 {
		last, _ = strconv.ParseUint(filepath.Base(chain[len(chain)-1].dir), 10, 64) // a joined state counts as 0
	}
	return filepath.Join(d.file(earlierDir), fmt.Sprintf("%016d", last+1))
}

// forgetEarlier deletes all earlier states.
func (d ReplicaDir) forgetEarlier() error {
	return d.withChain(true, func(chain []Earlier, stray []string) error {
		for _, e := range chain {
			stray = append(stray, e.dir)
		}
		return removeEach(stray)
	})
}

// Thin deletes the states whose notes choose returns. An older state that stays depends on their data, so they are first
// merged into it. Thin fails at once if the states are locked, and leaves those whose bytes a restore is reading.
func (d ReplicaDir) Thin(ctx context.Context, choose func([]Earlier) (notes [][]byte)) error {
	return d.withChain(false, func(chain []Earlier, _ []string) error {
		notes := choose(chain)
		var older *Earlier // the newest state so far that stays
		for i, e := range chain {
			if e.isHeld() {
				return nil
			}
			if !slices.ContainsFunc(notes, func(note []byte) bool { return bytes.Equal(note, e.Note) }) {
				older = &chain[i]
				continue
			}
			if older != nil {
				if err := absorb(ctx, older.dir, e.dir); err != nil {
					return err
				}
			}
			if err := removeState(e.dir); err != nil {
				return err
			}
		}
		return nil
	})
}

// removeState deletes the index first, so that a crash leaves no state without its data.
func removeState(dir string) error {
	if err := os.Remove(filepath.Join(dir, indexFile)); unlessMissing(err) != nil {
		return err
	}
	if err := durable.SyncDir(dir); unlessMissing(err) != nil {
		return err
	}
	return removeAll(dir)
}

func removeEach(dirs []string) (err error) {
	for _, dir := range dirs {
		err = errors.Join(err, removeState(dir))
	}
	return err
}
