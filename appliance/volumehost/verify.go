package volumehost

import (
	"context"
	"errors"
	"fmt"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/exec/restic"
	"skep/exec/tasks"
	"skep/exec/treesync"
	"skep/store/object"
)

// The codes of a shell for a command that it cannot run, and of one that was killed. They say
// nothing about the data.
const (
	cannotExecute = 126
	notFound      = 127
	killed        = 137
)

// Verify implements [volumerpc.Node].
func (h *Host) Verify(ctx context.Context, req volumerpc.Trial) (proof volumerpc.Proof, err error) {
	t := &trial{Host: h, Trial: req}
	err = h.lanes.run(ctx, req.ID, verifying, true, func(ctx context.Context) error {
		return t.open(ctx, func(ctx context.Context) (failed error) {
			proof, failed = t.verify(ctx)
			proof.Backup = t.judge(ctx, failed)
			return failed
		})
	})
	return proof, withKind(err)
}

// judge returns the backup as a verification leaves it, and notes that in its repository.
func (t *trial) judge(ctx context.Context, outcome error) object.Backup {
	s := t.snapshot
	exit, exited := errors.AsType[*exitError](outcome)
	refused := exited && exit.code != cannotExecute && exit.code != notFound && exit.code != killed
	s.Damaged = errors.Is(outcome, restic.ErrDamaged)
	s.Rejected = refused || errors.Is(outcome, tasks.ErrTrialEnded)
	s.Proved = time.Time{}
	switch {
	case outcome == nil:
		s.Proved = time.Now()
	case !s.Damaged && !s.Rejected:
		return object.Backup{ID: s.ID} // Nothing is known.
	}
	// The swarm's record has the outcome too, so a target that can only be read is no failure.
	if err := t.from.Record(ctx, s.ID, outcome); err != nil {
		t.Logger.WarnContext(ctx, "could not note the verification of a backup in its repository", "volume", t.Name, "err", err)
	}
	return backupOf(s)
}

func (t *trial) verify(ctx context.Context) (volumerpc.Proof, error) {
	runs := t.Trial.Verify != "" || t.snapshot.Dump && t.Restore != ""
	// What cannot be restored here can still be read. Damage is then found, whatever else fails.
	obstacle := treesync.CheckRoom(t.Volumes.Dir(), t.room())
	if runs && t.Service == nil {
		obstacle = fmt.Errorf("no service mounts volume %s, so there is no image for its commands", t.Name)
	}
	if obstacle != nil || !runs && !t.Scratch {
		if err := t.readBack(ctx); err != nil || !runs {
			return volumerpc.Proof{}, err
		}
		return volumerpc.Proof{}, fmt.Errorf("its data is whole, but it could not be tried out: %w", obstacle)
	}
	attempt := t.tryFiles
	if t.snapshot.Dump && runs {
		attempt = t.tryDump
	}
	err := t.twice(ctx, 0, attempt)
	return volumerpc.Proof{Restored: err == nil, Checked: err == nil && t.Trial.Verify != ""}, err
}

// room estimates the space that the backup takes when it is restored. Its size counts holes, and the
// volume's does not. If the estimate is too low, the scratch space gives way later.
func (t *trial) room() int64 {
	if measured := t.sizes.of(t.ID).Size; measured > 0 && !t.snapshot.Dump {
		return min(t.snapshot.Size, measured)
	}
	return t.snapshot.Size
}

func (t *trial) readBack(ctx context.Context) error {
	var done int64
	wait := t.paced(ctx)
	_, err := t.from.ReadBack(ctx, t.snapshot.ID, func(bytes int64) {
		done += bytes
		wait(done)
	})
	return err
}

func (t *trial) check() command { return command{what: "the verify command", text: t.Trial.Verify} }

func (t *trial) tryFiles(ctx context.Context, scratch tasks.Scratch) error {
	dir, wait := t.Volumes.Path(scratch.Name), t.paced(ctx)
	if _, err := t.from.Restore(ctx, t.snapshot.ID, dir, func(done, _ int64) { wait(done) }); err != nil {
		return err
	}
	if err := t.from.Compare(ctx, t.snapshot.ID, dir); err != nil {
		return fmt.Errorf("compare the restored files with the backup: %w", err)
	}
	if t.Trial.Verify == "" {
		return nil
	}
	s, err := t.start(ctx, scratch)
	if err != nil {
		return err
	}
	if err = t.execute(ctx, s, t.check()); !cameEarly(err) {
		return err
	}
	// A check changes nothing, so the files need not be restored again for the second attempt.
	if _, err = s.AwaitReady(ctx, true, t.Containers.Processes); err != nil {
		return err
	}
	s.listens = true
	return t.execute(ctx, s, t.check())
}

// tryDump loads a dump and checks the result. Without a command to load it, the check gets the dump.
func (t *trial) tryDump(ctx context.Context, scratch tasks.Scratch) error {
	s, err := t.start(ctx, scratch)
	if err != nil {
		return err
	}
	if t.Restore == "" {
		return t.feed(ctx, s, t.check(), false)
	}
	if err = t.feed(ctx, s, t.loader(), true); err != nil || t.Trial.Verify == "" {
		return err
	}
	s.listens = true // It has taken the dump.
	return t.execute(ctx, s, t.check())
}
