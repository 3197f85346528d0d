package treesync

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"skep/store/errkind"
)

const (
	defaultPause = 10 * time.Second
	// livePasses is the most passes before the freeze.
	livePasses = 4
)

// Freeze stops all writers of a directory until thaw is called. If it fails, it leaves none stopped.
// Its context ends with the pause.
type Freeze func(ctx context.Context) (thaw func(), err error)

// Snapshot makes mirror, whose parent must exist, equal to dir at the instant that it returns. It
// copies while the writers run, freezes them, copies what has changed, and thaws them: after maxPause
// (10 s if that is 0) at the latest, and then it fails with ErrPause. After any failure the mirror is
// of no one instant.
//
// A file of the mirror keeps its inode and ctime unless it has changed. The mirror is not synced,
// so it is valid only until the machine stops.
func Snapshot(ctx context.Context, dir, mirror string, freeze Freeze, maxPause time.Duration) (time.Time, error) {
	return SnapshotAll(ctx, []Mirrored{{Dir: dir, Mirror: mirror}}, freeze, maxPause)
}

// Mirrored is a directory and its mirror.
type Mirrored struct{ Dir, Mirror string }

// SnapshotAll is [Snapshot] for several directories, with one freeze. All mirrors show the same instant.
func SnapshotAll(ctx context.Context, dirs []Mirrored, freeze Freeze, maxPause time.Duration) (time.Time, error) {
	if maxPause <= 0 {
		maxPause = defaultPause
	}
	var ms mirrorers
	for _, d := range dirs {
		ms = append(ms, &mirrorer{dir: d.Dir, mirror: d.Mirror})
	}
	err := ms.approach(ctx, maxPause)
	var instant time.Time
	if err == nil {
		instant, err = ms.finish(ctx, freeze, maxPause)
	}
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		err = errkind.Errorf(ErrNoRoom, "%w", err)
	}
	if err != nil {
		return time.Time{}, err
	}
	return instant, nil
}

// RemoveMirror deletes a mirror and its state.
func RemoveMirror(mirror string) error { return ReplicaDir(mirror).Delete() }

// mirrorers are those of one snapshot.
type mirrorers []*mirrorer

// approach makes passes while the writers run, until one is short or they stop getting shorter.
func (ms mirrorers) approach(ctx context.Context, maxPause time.Duration) error {
	var previous time.Duration
	for i := range livePasses {
		start := time.Now()
		for _, m := range ms {
			if err := m.pass(ctx, true, func(err error) error { return err }); err != nil {
				return err
			}
		}
		took := time.Since(start)
		if took < min(maxPause/10, 200*time.Millisecond) || i > 0 && took > previous*3/4 {
			break
		}
		previous = took
	}
	return nil
}

// finish makes the pass for which the writers are frozen.
func (ms mirrorers) finish(ctx context.Context, freeze Freeze, maxPause time.Duration) (time.Time, error) {
	tooLong := fmt.Errorf("%w: the volume's tasks may be frozen for %s, and more had changed than can be copied in that time. "+
		"Raise the volume's option max_pause, or set dump: to a command whose output is backed up instead", ErrPause, maxPause)
	ctx, cancel := context.WithTimeoutCause(ctx, maxPause, tooLong)
	defer cancel()
	thaw, err := freeze(ctx)
	if err != nil {
		return time.Time{}, errors.Join(context.Cause(ctx), err)
	}
	thaw = sync.OnceFunc(thaw)
	defer thaw()
	// The pass may hang in a system call, so it is not what thaws at the deadline.
	defer context.AfterFunc(ctx, thaw)()
	instant := time.Now()
	return instant, ms.frozenPass(ctx, func(passErr error) error {
		err := context.Cause(ctx)
		thaw()
		if err != nil {
			return err
		}
		return passErr
	})
}

// frozenPass makes the last pass of each mirror, and calls copied once it has done with all sources. The
// passes are nested, so that none saves its manifest while the writers are frozen.
func (ms mirrorers) frozenPass(ctx context.Context, copied func(error) error) error {
	if len(ms) == 0 {
		return copied(nil)
	}
	return ms[0].pass(ctx, false, func(err error) error {
		if err != nil {
			return copied(err)
		}
		return ms[1:].frozenPass(ctx, copied)
	})
}
