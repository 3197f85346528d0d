package treesync

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"skep/exec/fstree"
	"skep/store/durable"
)

// Earlier states are differences from their copy (earlier.go). When that copy becomes the home, tasks overwrite the
// bytes that the states depend on, and a failover has no time to save them first. A copy can therefore have a base: a
// second tree with the same files, which takes the copy's place at the end of the chain.
//
// The base's note names a version of the copy. The base equals the copy in every byte that no sync has changed since
// that version, and the earlier states list the others. So a base can be built while syncs go on, and an update that
// is interrupted is simply repeated.
//
// A base is usually partial: see earlier_base_partial.go.

// baseDir, in the state directory, holds the base.
const baseDir = "base"

// detachedNote is the note of a base that has taken over the states. No sync has it.
const detachedNote = "detached"

// ErrNoBase is the error for a copy whose base is missing, unfinished, or older than its earlier states.
var ErrNoBase = errors.New("the base directory for the copy's earlier states is missing, incomplete or outdated")

// Base returns the base of a copy, which may not exist.
func (d ReplicaDir) Base() ReplicaDir { return Detached(d.file(baseDir)) }

// Detached returns the tree in a directory that [ReplicaDir.Detach] has made.
func Detached(dir string) ReplicaDir { return ReplicaDir(filepath.Join(dir, "data")) }

// BuildBase makes a new, partial base. since is a note that the copy had before the call, with no sync half applied. Syncs
// may run meanwhile, but the earlier state with that note must stay until [ReplicaDir.UpdateBase] has succeeded.
func (d ReplicaDir) BuildBase(ctx context.Context, since []byte, room ReplicaRoom) error {
	base := d.Base()
	if err := errors.Join(base.Delete(), removeAll(d.file(baseDir)), os.Mkdir(d.file(baseDir), 0o700)); err != nil {
		return err
	}
	err := base.writeList(since, room, func(list Sink) error { return d.buildPartial(ctx, base, room, list) })
	if err == nil || ctx.Err() != nil {
		// The tasks of a new home may be waiting. Without a list the tree is no base, and it goes with the state directory.
		return err
	}
	return errors.Join(err, base.Delete())
}

// CopyTo copies the tree into the empty directory to, and flushes it to disk. What changes meanwhile is undefined there.
func (d ReplicaDir) CopyTo(ctx context.Context, to string, room ReplicaRoom) error {
	return d.withCopier(to, room, func(c *copier) error {
		return c.walk(ctx, func(e *fstree.Entry) error { return c.copyLive(ctx, e, nil) })
	})
}

// UpdateBase makes the base equal to the copy. It reads only what syncs have changed since the last update. No sync
// may be running. A partial base gives up the content of the files that no sync has changed since idleSince.
func (d ReplicaDir) UpdateBase(ctx context.Context, idleSince time.Time, room ReplicaRoom) error {
	base := d.Base()
	state, baseErr := d.BaseState()
	since := state.Note
	note, err := d.Note()
	switch err = errors.Join(err, baseErr); {
	case err != nil:
		return err
	case len(since) > 0 && bytes.Equal(since, note):
		return nil
	case !d.KeepsEarlier():
		return ErrNoBase
	}
	return d.withChain(true, func(chain []Earlier, _ []string) error {
		i := slices.IndexFunc(chain, func(e Earlier) bool { return bytes.Equal(e.Note, since) })
		if i < 0 {
			return ErrNoBase
		}
		if !state.Complete {
			return d.updatePartial(ctx, chain[i:], note, idleSince, room)
		}
		if err := d.withCopier(string(base), room, func(c *copier) error { return c.copyChanges(ctx, chain[i:]) }); err != nil {
			return err
		}
		return durable.ReplaceFile(base.file(noteFile), note, 0o600)
	})
}

// Detach moves the earlier states and the base to the new directory to, where they no longer depend on the copy. The
// copy's present version becomes the last of those states. It does nothing if the copy has no earlier state.
//
// If the base was partial, the caller must run and close rest. The copy may be renamed and written to from now on.
func (d ReplicaDir) Detach(ctx context.Context, to string, room ReplicaRoom) (rest *Completion, err error) {
	if len(d.Earlier()) == 0 {
		return nil, nil
	}
	if err = d.UpdateBase(ctx, time.Time{}, room); err != nil {
		return nil, err
	}
	err = d.withChain(true, func(chain []Earlier, _ []string) (err error) {
		if len(chain) == 0 {
			return nil // they have just given way
		}
		// The name sorts after the numbers. For the copy this state is a stray, so a crash here changes nothing.
		dir := filepath.Join(d.file(earlierDir), detachedNote)
		last := chain[len(chain)-1]
		present := Earlier{Note: last.Next, Contents: last.NextContents, Next: []byte(detachedNote), NextContents: last.NextContents}
		if err := writeEmptyState(dir, present); err != nil {
			return err
		}
		if err := os.Rename(d.file(earlierDir), d.Base().file(earlierDir)); err != nil {
			return err
		}
		if err := os.Rename(d.file(baseDir), to); err != nil {
			return err
		}
		if err := durable.SyncDir(filepath.Dir(to)); err != nil {
			return err
		}
		rest, err = d.beginCompletion(Detached(to), room)
		return err
	})
	return rest, err
}

// beginCompletion gives a detached tree the note that its states lead to, or returns what must be done before.
func (d ReplicaDir) beginCompletion(tree ReplicaDir, room ReplicaRoom) (*Completion, error) {
	state, err := tree.asBase()
	if err != nil {
		return nil, err
	}
	missing := state.Changing + state.Idle
	if missing == 0 {
		return nil, tree.markComplete([]byte(detachedNote))
	}
	// A task's write must not get the same ctime as that of the last sync.
	if err = awaitTick(tree.State()); err != nil {
		return nil, err
	}
	c, err := d.newCopier(string(tree), room)
	if err != nil {
		return nil, err
	}
	return &Completion{Bytes: missing, tree: tree, copier: c}, nil
}

// writeEmptyState writes a state that does not differ from the next one.
func writeEmptyState(dir string, e Earlier) error {
	if err := errors.Join(removeAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return err
	}
	w, err := newStateWriter(dir, indexFile, e, func(int64) error { return nil })
	if err != nil {
		return err
	}
	defer w.close(true)
	return errors.Join(w.end(), w.index.Sync(), durable.SyncDir(dir), durable.SyncDir(filepath.Dir(dir)))
}
