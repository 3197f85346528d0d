package treesync

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"skep/exec/fstree"
	"skep/store/errkind"
	"skep/store/pace"
)

const (
	defaultPause = 10 * time.Second
	// livePasses is the most passes before a freeze, and shortPass one that needs no other after it.
	livePasses = 8
	shortPass  = 50 * time.Millisecond
	// attempts is the most freezes of a snapshot. All but the last end early if they take longer than expected.
	attempts = 4
	// thawTime is the most of a pause that is set aside for the thaw.
	thawTime = 100 * time.Millisecond
)

// errOverdue ends a freeze.
var errOverdue = errors.New("the tasks were frozen for the maximum time")

// Freeze stops all writers of a directory until thaw is called. If it fails, it leaves none stopped.
// Its context ends with the pause.
type Freeze func(ctx context.Context) (thaw func(), err error)

// Snapshot makes mirrors equal to their trees at one instant, which it returns. It copies while the writers run,
// freezes them, copies what has changed, and thaws them. No freeze lasts longer than maxPause, or 10 s if that is 0. If
// that is not enough, or would not be, it fails with ErrPause. After any failure the mirrors are of no one instant.
func Snapshot(ctx context.Context, mirrors []*Mirror, freeze Freeze, maxPause time.Duration) (time.Time, error) {
	s := &snapshot{mirrors: mirrors, freeze: freeze, maxPause: cmp.Or(max(maxPause, 0), defaultPause)}
	for _, m := range mirrors {
		m.idleSince = time.Now().Add(-fstree.Margin)
		m.large.allotAudits(time.Now())
		defer m.scope.close()
	}
	instant, err := s.take(ctx)
	s.publishHealth(err == nil)
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		err = errkind.Errorf(ErrNoRoom, "%w", err)
	}
	if err != nil {
		return time.Time{}, err
	}
	for _, m := range mirrors {
		m.commit()
	}
	return instant, nil
}

type snapshot struct {
	mirrors  []*Mirror
	freeze   Freeze
	maxPause time.Duration
}

func (s *snapshot) take(ctx context.Context) (instant time.Time, err error) {
	for attempt := 1; attempt <= attempts; attempt++ {
		var rehearsal, frozen time.Duration
		if rehearsal, err = s.approach(ctx); err != nil {
			return instant, err
		}
		known := s.costliest().freezes
		if expected := known.predict(rehearsal); expected > s.maxPause {
			return instant, s.tooLong("the tasks were not frozen, since the snapshot would have taken about " + rounded(expected))
		}
		patience := s.maxPause
		if attempt < attempts {
			patience = min(patience, known.patience(rehearsal))
		}
		instant, frozen, err = s.finish(ctx, patience)
		overdue := errors.Is(err, errOverdue) || errors.Is(err, ErrPause)
		usedWholePause := patience == s.maxPause || frozen >= s.deadline()
		// One slow write can use up a short limit, and another try costs the tasks little.
		isWorthAnotherTry := attempt < attempts && (!usedWholePause || s.maxPause < longFreeze)
		switch {
		case err == nil:
			s.remember(known.afterSuccess(rehearsal, frozen))
			return instant, nil
		case overdue && isWorthAnotherTry:
			// Freezes in quick succession would be one long freeze to the tasks' clients.
			if rested := pace.Pause(ctx, min(frozen, longFreeze)); rested != nil {
				return instant, rested
			}
		case errors.Is(err, errOverdue):
			s.remember(known.afterFailure(rehearsal, frozen))
			return instant, s.tooLong("the tasks were unfrozen after " + s.maxPause.String())
		case errors.Is(err, errMissed):
			for _, m := range s.mirrors {
				m.scope.close() // Files that no longer change have to be compared, too.
			}
		default:
			return instant, err
		}
	}
	return instant, err
}

// approach makes passes while the writers run, until one is short or they stop getting shorter. It returns the time
// of the last, which is a rehearsal of the freeze.
func (s *snapshot) approach(ctx context.Context) (took time.Duration, err error) {
	for i := range livePasses {
		previous := took
		took = 0
		for _, m := range s.mirrors {
			if err = m.pass(ctx, true, func(err error) error { return err }); err != nil {
				return 0, err
			}
			took += m.cost.all
		}
		short := took < min(s.maxPause/10, shortPass)
		stalled := i > 0 && took > previous*3/4
		narrowing := slices.ContainsFunc(s.mirrors, func(m *Mirror) bool { return m.scope.willNarrow() })
		converged := short || stalled
		if !narrowing && converged {
			break
		}
	}
	return took, nil
}

// deadline returns when a freeze is given up. A busy machine needs the rest of the pause to thaw the writers.
func (s *snapshot) deadline() time.Duration { return s.maxPause - min(s.maxPause/5, thawTime) }

// finish makes the pass for which the writers are frozen, and gives it up after patience.
func (s *snapshot) finish(ctx context.Context, patience time.Duration) (instant time.Time, frozen time.Duration, err error) {
	asked := time.Now()
	ctx, cancel := context.WithTimeoutCause(ctx, s.deadline(), errOverdue)
	defer cancel()
	end, err := s.freeze(ctx)
	timedOut := ctx.Err() != nil && time.Since(asked) >= s.deadline()
	if err != nil && timedOut {
		return instant, time.Since(asked), errkind.Errorf(ErrPause, "%v: the tasks could not be frozen within max_pause (%s): %v", ErrPause, s.maxPause, err)
	}
	if err != nil {
		return instant, 0, err
	}
	instant = time.Now()
	thaw := sync.OnceValue(func() time.Duration {
		defer end()
		return time.Since(asked)
	})
	ctx, cancel = context.WithTimeoutCause(ctx, patience, errOverdue)
	defer cancel()
	// The pass may hang in a system call, so it is not what thaws at the deadline.
	defer context.AfterFunc(ctx, func() { thaw() })()
	err = frozenPass(ctx, s.mirrors, func(passErr error) error {
		defer thaw()
		return cmp.Or(context.Cause(ctx), passErr)
	})
	return instant, thaw(), err
}

// frozenPass makes the last pass of each mirror, and calls copied once it has done with all sources. The
// passes are nested, so that none saves its manifest while the writers are frozen.
func frozenPass(ctx context.Context, mirrors []*Mirror, copied func(error) error) error {
	if len(mirrors) == 0 {
		return copied(nil)
	}
	return mirrors[0].pass(ctx, false, func(err error) error {
		if err != nil {
			return copied(err)
		}
		return frozenPass(ctx, mirrors[1:], copied)
	})
}
