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

// A round changes a copy in place, so neither hard links nor, on ext4, clones can keep what the copy was.
// Instead the round saves what it is about to overwrite or remove. That is an earlier state: the
// difference that leads back from the next state, or from the copy itself, to the one before.
//
// Each state names its own note and that of the next, so the states form a chain that ends at the copy's
// note. Whatever is not on that chain is ignored: the state of a round that has not committed, the
// remains of a merge, or all of them after a round that has saved nothing.

// earlierDir, in the state directory, has a numbered directory for each earlier state.
const earlierDir = "earlier"

// ErrNoState is the error for an earlier state that a copy does not have.
var ErrNoState = errors.New("the copy no longer has that earlier state")

// Earlier is a state that a copy once had, and that [ReplicaDir.Restore] can bring back.
type Earlier struct {
	// Note and Contents are those of the copy then, Next and NextContents those of the following state.
	Note, Next             []byte
	Contents, NextContents Contents

	dir string
}

// Dir returns the directory with all that the state takes of the disk.
func (e Earlier) Dir() string { return e.dir }

// KeepsEarlier reports whether a copy has earlier states, or has had some. It is cheap.
func (d ReplicaDir) KeepsEarlier() bool {
	_, err := os.Lstat(d.file(earlierDir))
	return err == nil
}

// Earlier returns the earlier states of a copy, the oldest first. It does not wait for a merge, and may
// miss some during one.
func (d ReplicaDir) Earlier() []Earlier {
	chain, _, _ := d.chain() // states that cannot be read cannot be restored either
	return chain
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
			return nil, nil, err // it may be sound, so it must not pass for a stray
		}
	}
	for {
		// If two lead back from one state, the older has absorbed the other.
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

// withChain calls use while nobody else changes the chain. It calls nothing if the copy never had a state.
func (d ReplicaDir) withChain(wait bool, use func(chain []Earlier, stray []string) error) error {
	lock, err := os.Open(d.file(earlierDir))
	if err != nil {
		return unlessMissing(err)
	}
	defer lock.Close()
	how := unix.LOCK_EX
	if !wait {
		how |= unix.LOCK_NB
	}
	if err = unix.Flock(int(lock.Fd()), how); err != nil {
		return fmt.Errorf("lock %s: %w", lock.Name(), err)
	}
	chain, stray, err := d.chain()
	if err != nil {
		return err
	}
	return use(chain, stray)
}

// addEarlier appends the state in dir, which counts once its round has committed, and deletes the strays.
func (d ReplicaDir) addEarlier(dir string) (added string, err error) {
	if err = os.MkdirAll(d.file(earlierDir), 0o700); err != nil {
		return "", err
	}
	err = d.withChain(true, func(chain []Earlier, stray []string) error {
		if err := removeEach(stray); err != nil {
			return err
		}
		var last uint64
		if len(chain) > 0 {
			last, _ = strconv.ParseUint(filepath.Base(chain[len(chain)-1].dir), 10, 64) // we have named it
		}
		added = filepath.Join(d.file(earlierDir), fmt.Sprintf("%016d", last+1))
		return os.Rename(dir, added)
	})
	return added, err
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

// Thin deletes the states whose notes choose returns. Their differences are merged into the older states
// that stay. It fails at once if somebody else is working on the states.
func (d ReplicaDir) Thin(ctx context.Context, choose func([]Earlier) (notes [][]byte)) error {
	return d.withChain(false, func(chain []Earlier, _ []string) error {
		notes := choose(chain)
		var older *Earlier
		for i, e := range chain {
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
