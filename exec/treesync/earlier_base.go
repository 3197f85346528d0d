package treesync

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"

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

// BuildBase makes a new base. since is a note that the copy had before the call, with no sync half applied. Syncs may
// run meanwhile, but the earlier state with that note must stay until [ReplicaDir.UpdateBase] has succeeded.
func (d ReplicaDir) BuildBase(ctx context.Context, since []byte, room ReplicaRoom) error {
	base := d.Base()
	if err := errors.Join(base.Delete(), removeAll(d.file(baseDir)), os.Mkdir(d.file(baseDir), 0o700), base.prepare()); err != nil {
		return err
	}
	switch err := d.CopyTo(ctx, string(base), room); {
	case err != nil && ctx.Err() != nil:
		// The tasks of a new home may be waiting. Without a note the tree is no base, and it goes with the state directory.
		return err
	case err != nil:
		return errors.Join(err, base.Delete())
	}
	return durable.ReplaceFile(base.file(noteFile), since, 0o600)
}

// CopyTo copies the tree into the empty directory to, and flushes it to disk. What changes meanwhile is undefined there.
func (d ReplicaDir) CopyTo(ctx context.Context, to string, room ReplicaRoom) error {
	return d.withCopier(to, room, func(c *copier) error {
		return c.walk(ctx, func(e *fstree.Entry) error { return c.copyLive(ctx, e, nil) })
	})
}

// UpdateBase makes the base equal to the copy. It reads only what syncs have changed since the last update. No sync
// may be running.
func (d ReplicaDir) UpdateBase(ctx context.Context, room ReplicaRoom) error {
	base := d.Base()
	since, baseErr := base.Note()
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
		if err := d.withCopier(string(base), room, func(c *copier) error { return c.copyChanges(ctx, chain[i:]) }); err != nil {
			return err
		}
		return durable.ReplaceFile(base.file(noteFile), note, 0o600)
	})
}

// Detach moves the earlier states and the base to the new directory to, where they no longer depend on the copy. The
// copy's present version becomes the last of those states. It does nothing if the copy has no earlier state.
func (d ReplicaDir) Detach(ctx context.Context, to string, room ReplicaRoom) error {
	if len(d.Earlier()) == 0 {
		return nil
	}
	if err := d.UpdateBase(ctx, room); err != nil {
		return err
	}
	return d.withChain(true, func(chain []Earlier, _ []string) error {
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
		return errors.Join(durable.ReplaceFile(Detached(to).file(noteFile), present.Next, 0o600), durable.SyncDir(filepath.Dir(to)))
	})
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
