package volumehost

import (
	"context"
	"errors"
	"fmt"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/exec/restic"
	"skep/exec/room"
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

// Verify implements [volumerpc.Node]. It tests whether a backup could be restored, without touching the volume, and
// records the verdict in the backup's repository.
func (rs *restorer) Verify(ctx context.Context, req volumerpc.RestoreTest) (proof volumerpc.Proof, err error) {
	t := &restoreTest{restorer: rs, RestoreTest: req}
	err = rs.lanes.run(ctx, req.ID, verifying, true, func(ctx context.Context) error {
		return t.open(ctx, func(ctx context.Context) (err error) {
			proof, err = t.verify(ctx)
			proof.Backup = t.judge(ctx, err)
			return err
		})
	})
	return proof, withKind(err)
}

// judge decides what the outcome of a verification says about the backup. The backup is proved if all went well,
// damaged if its data cannot be read, and rejected if the user's command or the service failed on that data. judge
// records such a verdict in the repository, and returns the backup with it.
func (t *restoreTest) judge(ctx context.Context, outcome error) object.Backup {
	s := t.snapshot
	exit, exited := errors.AsType[*exitError](outcome)
	commandRefused := exited && isVerdict(exit.code)
	serviceDied := errors.Is(outcome, tasks.ErrRestoreTestEnded)
	s.Damaged = errors.Is(outcome, restic.ErrDamaged)
	s.Rejected = commandRefused || serviceDied
	s.Proved = time.Time{}
	switch {
	case outcome == nil:
		s.Proved = time.Now()
	case !s.Damaged && !s.Rejected:
		// The attempt has failed for another reason, such as a full disk. An earlier verdict stays.
		return object.Backup{ID: s.ID}
	}
	// The swarm's record has the outcome too, so a target that can only be read is no failure.
	if err := t.from.Record(ctx, s.ID, outcome); err != nil {
		t.log.WarnContext(ctx, "could not record the verification of a backup in its repository", "volume", t.Name, "err", err)
	}
	return backupOf(s)
}

// isVerdict reports whether an exit code other than 0 is the command's own judgement of the data.
func isVerdict(code int) bool { return code != cannotExecute && code != notFound && code != killed }

// verify tries the backup as thoroughly as it can. It reads the backup back, or restores it into scratch
// space, or also runs the user's commands on it.
func (t *restoreTest) verify(ctx context.Context) (volumerpc.Proof, error) {
	loadsDump := t.snapshot.Dump && t.Restore != ""
	hasCommands := t.RestoreTest.Verify != "" || loadsDump
	wantsRestore := hasCommands || t.Scratch
	// obstacle is why the backup cannot be restored here, or nil.
	var obstacle error
	if wantsRestore {
		// A verification can wait for another day, so unlike a restore it costs nothing that cannot be had again.
		obstacle = t.disk.roomUpTo(ctx, room.PulledImage).Check(t.room())
	}
	if hasCommands && t.Service == nil {
		obstacle = fmt.Errorf("no service mounts volume %s, so there is no image in which to run the commands of its restore test", t.Name)
	}
	if obstacle != nil || !wantsRestore {
		// Reading back needs neither room nor an image, so damage is found in any case. It is enough
		// only if the user has given no commands.
		if err := t.readBack(ctx); err != nil || !hasCommands {
			return volumerpc.Proof{}, err
		}
		return volumerpc.Proof{}, fmt.Errorf("the backup's data is intact, but the restore test could not run: %w", obstacle)
	}
	if err := t.findCompanions(ctx); err != nil {
		return volumerpc.Proof{}, err
	}
	attempt := t.tryFiles
	if t.snapshot.Dump && hasCommands {
		attempt = t.tryDump
	}
	err := t.tryWithRetry(ctx, func(context.Context) error { return treesync.CheckRoom(t.volumes.Dir(), 1) }, attempt)
	return volumerpc.Proof{Restored: err == nil, Checked: err == nil && t.RestoreTest.Verify != ""}, err
}

// room estimates the space that the backup takes when it is restored. The backup's size includes the
// holes of sparse files, and the volume's measured size does not. If the estimate is too low,
// withScratch ends the attempt before the disk is full.
func (t *restoreTest) room() int64 {
	if measured := t.sizes.of(t.ID).Size; measured > 0 && !t.snapshot.Dump {
		return min(t.snapshot.Size, measured)
	}
	return t.snapshot.Size
}

func (t *restoreTest) readBack(ctx context.Context) error {
	var done int64
	wait := t.paced(ctx)
	_, err := t.from.ReadBack(ctx, t.snapshot.ID, func(bytes int64) {
		done += bytes
		wait(done)
	})
	return err
}

func (t *restoreTest) check() command {
	return command{what: "the verify command", text: t.RestoreTest.Verify}
}

// tryFiles restores the backup, compares the files with it, and runs the verify command if there is one.
func (t *restoreTest) tryFiles(ctx context.Context, scratch tasks.Scratch) error {
	dir := t.volumes.Path(scratch.Name)
	wait := t.paced(ctx)
	if _, err := t.from.Restore(ctx, t.snapshot.ID, dir, func(done, _ int64) { wait(done) }); err != nil {
		return err
	}
	if err := t.from.Compare(ctx, t.snapshot.ID, dir); err != nil {
		return fmt.Errorf("compare the restored files with the backup: %w", err)
	}
	if t.RestoreTest.Verify == "" {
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
	if _, err = s.AwaitReady(ctx, true, t.containers.Processes); err != nil {
		return err
	}
	s.listens = true
	return t.execute(ctx, s, t.check())
}

// tryDump loads a dump and checks the result. Without a command to load it, the check gets the dump.
func (t *restoreTest) tryDump(ctx context.Context, scratch tasks.Scratch) error {
	s, err := t.start(ctx, scratch)
	if err != nil {
		return err
	}
	if t.Restore == "" {
		return t.feed(ctx, s, t.check(), false)
	}
	if err = t.feed(ctx, s, t.loader(), true); err != nil || t.RestoreTest.Verify == "" {
		return err
	}
	s.listens = true // It has taken the dump.
	return t.execute(ctx, s, t.check())
}
