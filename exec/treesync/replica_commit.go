package treesync

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// InPlace carries out the plan on a copy that is not whole, and flushes it to disk. With a note it is whole then.
func (s *Sync) InPlace(ctx context.Context, fetch Fetch, hasher Hasher, note []byte) error {
	applier, err := NewApplier(string(s.dir), hasher)
	if err != nil {
		return err
	}
	defer applier.Close()
	// After a power cut, a file can have new data and its old stamp.
	if err = s.dir.drop(manifestFile); err != nil {
		return err
	}
	if err = s.Apply(ctx, fetch, applier); err != nil {
		return err
	}
	if err = s.seal(); err != nil {
		return err
	}
	return s.dir.publish(applier.tree, note)
}

// Apply carries out the plan, and flushes nothing to disk.
func (s *Sync) Apply(ctx context.Context, fetch Fetch, applier *Applier) error {
	applier.Live = s.Live
	if err := s.execute(ctx, fetch, guarded{applier, &s.Room}); err != nil {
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
// rename of a flushed journal. From then on ctx does not stop it.
func (s *Sync) Journaled(ctx context.Context, fetch Fetch, key [KeySize]byte, note []byte) error {
	hasher, err := NewHasher(key)
	if err != nil {
		return err
	}
	j, err := s.newJournal(journalHeader{journalVersion, key, note}, hasher)
	if err != nil {
		return err
	}
	if err = s.execute(ctx, fetch, j); err != nil {
		return err
	}
	if err = j.End(); err != nil {
		return err
	}
	// Each block can need new room: it may fill a hole, or the file system may copy on write.
	anywhere := ReplicaRoom{Dir: s.Room.Dir, Reserve: -1, GiveWay: s.Room.GiveWay}
	fits := func() error {
		return errors.Join(context.Cause(ctx), s.CheckRoom(1), anywhere.Check(j.bytes+s.Created*entryCost))
	}
	if err = s.keep(ctx, j, note, fits); err != nil {
		return err
	}
	if err = s.dir.promote(journalFile); err != nil {
		return err
	}
	return s.dir.replay(s.seal)
}

// keep saves the state that a journal replaces, if the sync is to keep it, and flushes both to disk. It fails unless the
// journal fits afterwards.
func (s *Sync) keep(ctx context.Context, j *journal, note []byte, fits func() error) error {
	if s.Keep == nil {
		return errors.Join(j.Sync(), fits())
	}
	needed, err := s.Keep.Needed(s.Before, s.After)
	if err != nil {
		return err
	}
	saved, err := s.saveEarlier(ctx, j, note)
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
	return errors.Join(s.dir.forgetEarlier(), j.Sync(), fits())
}

// Remember replaces the manifest after Apply, and flushes nothing to disk. That is right only if Source
// changes with every start of the machine. It returns once a further change to any file of the copy
// would give it a new stamp.
func (s *Sync) Remember() error {
	if err := s.seal(); err != nil {
		return err
	}
	if err := awaitTick(s.dir.scratch("")); err != nil {
		return err
	}
	return s.dir.promote(manifestFile)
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
