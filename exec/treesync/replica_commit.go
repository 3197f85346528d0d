package treesync

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// InPlace carries out the plan on a copy that is not whole, and syncs. With a note it is whole then.
func (r *Round) InPlace(ctx context.Context, fetch Fetch, hasher Hasher, note []byte) error {
	applier, err := NewApplier(string(r.dir), hasher)
	if err != nil {
		return err
	}
	defer applier.Close()
	// After a power cut, a file can have new data and its old stamp.
	if err = r.dir.drop(manifestFile); err != nil {
		return err
	}
	if err = r.Apply(ctx, fetch, applier); err != nil {
		return err
	}
	if err = r.seal(); err != nil {
		return err
	}
	return r.dir.publish(applier.tree, note)
}

// Apply carries out the plan, and syncs nothing.
func (r *Round) Apply(ctx context.Context, fetch Fetch, applier *Applier) error {
	applier.Live = r.Live
	if err := r.execute(ctx, fetch, guarded{applier, &r.Room}); err != nil {
		return err
	}
	return applier.Finish()
}

// guarded keeps a sink from writing into the reserve.
type guarded struct {
	to   Sink
	room *ReplicaRoom
}

// Put passes a record on.
func (g guarded) Put(r *Record) error {
	if err := g.room.Spend(int64(len(r.Data))); err != nil {
		return err
	}
	return g.to.Put(r)
}

// Journaled carries out the plan on a whole copy. The changes and the note commit together, by the
// rename of a synced journal. From then on ctx does not stop it.
func (r *Round) Journaled(ctx context.Context, fetch Fetch, key [KeySize]byte, note []byte) error {
	hasher, err := NewHasher(key)
	if err != nil {
		return err
	}
	j, err := r.newJournal(journalHeader{journalVersion, key, note}, hasher)
	if err != nil {
		return err
	}
	if err = r.execute(ctx, fetch, j); err != nil {
		return err
	}
	if err = j.End(); err != nil {
		return err
	}
	// Each block can need new room: it may fill a hole, or the file system may copy on write.
	anywhere := ReplicaRoom{Dir: r.Room.Dir, Reserve: -1, GiveWay: r.Room.GiveWay}
	fits := func() error {
		return errors.Join(context.Cause(ctx), r.CheckRoom(1), anywhere.Check(j.bytes+r.Created*entryCost))
	}
	if err = r.keep(ctx, j, note, fits); err != nil {
		return err
	}
	if err = r.dir.promote(journalFile); err != nil {
		return err
	}
	return r.dir.replay(r.seal)
}

// keep saves the state that a journal replaces, if the round is to, and syncs both. It fails unless the
// journal fits afterwards.
func (r *Round) keep(ctx context.Context, j *journal, note []byte, fits func() error) error {
	if r.Keep == nil {
		return errors.Join(j.Sync(), fits())
	}
	needed, err := r.Keep.Needed(r.Before, r.After)
	if err != nil {
		return err
	}
	saved, err := r.saveEarlier(ctx, j, note)
	if err == nil {
		// One wait for the disk serves both, so the pause of a move has no more of them.
		if err = errors.Join(fits(), j.trial.Sync()); err == nil {
			return j.Sync() // this reports a write of the journal that has failed before
		}
		err = errors.Join(err, removeState(saved))
	}
	if ctx.Err() != nil || needed {
		return fmt.Errorf("save the copy's state before this sync: %w", err)
	}
	// A copy that is up to date matters more than its past. Without this state the older ones are of no use.
	return errors.Join(r.dir.forgetEarlier(), j.Sync(), fits())
}

// Remember replaces the manifest after Apply, and syncs nothing. That is right only if Source
// changes with every start of the machine. It returns once a further change to any file of the copy
// would give it a new stamp.
func (r *Round) Remember() error {
	if err := r.seal(); err != nil {
		return err
	}
	if err := awaitTick(r.dir.scratch("")); err != nil {
		return err
	}
	return r.dir.promote(manifestFile)
}

// awaitTick touches a directory until the clock of its file system has moved.
func awaitTick(dir string) error {
	var first, st unix.Stat_t
	for i := range 3000 { // some file systems count in whole seconds
		if err := errors.Join(os.Chmod(dir, 0o700), unix.Stat(dir, &st)); err != nil {
			return err
		}
		if i == 0 {
			first = st
			continue
		}
		if st.Ctim != first.Ctim {
			return nil
		}
		time.Sleep(time.Millisecond) //nolint:forbidigo // the kernel's clock has no event to wait for
	}
	return errors.New("cannot take a snapshot: changed files are detected by their timestamps, and timestamps on this disk did not advance in 3 seconds")
}
