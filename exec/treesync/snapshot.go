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
	if maxPause <= 0 {
		maxPause = defaultPause
	}
	m := &mirrorer{dir: dir, mirror: mirror}
	err := m.approach(ctx, maxPause)
	var instant time.Time
	if err == nil {
		instant, err = m.finish(ctx, freeze, maxPause)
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

// approach makes passes while the writers run, until one is short or they stop getting shorter.
func (m *mirrorer) approach(ctx context.Context, maxPause time.Duration) error {
	var previous time.Duration
	for i := range livePasses {
		start := time.Now()
		if err := m.pass(ctx, true, func(err error) error { return err }); err != nil {
			return err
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
func (m *mirrorer) finish(ctx context.Context, freeze Freeze, maxPause time.Duration) (time.Time, error) {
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
	return instant, m.pass(ctx, false, func(passErr error) error {
		late := context.Cause(ctx)
		thaw()
		if late != nil {
			return late
		}
		return passErr
	})
}
