package treesync

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"skep/exec/writes"
)

// This file predicts how long a freeze will take, and explains one that is long.

const (
	// briefFreeze is how long a freeze that should be brief may take. It then ends, and the rest is copied while the
	// writers run: a database may have renamed all of its log just before.
	briefFreeze = 200 * time.Millisecond
	// notableFreeze is the least that is reported. A busy machine takes a third of a short max_pause for any freeze.
	notableFreeze = 300 * time.Millisecond
	// longFreeze is the length from which it is better to go on than to freeze once more.
	longFreeze = time.Second
)

// freezes is what the last freezes have shown. The rehearsal of one is the last pass before it.
type freezes struct {
	// ratio is the time of the last freeze to that of its rehearsal, or 0 before the first.
	ratio float64
	// last has the times of the last two.
	last [2]time.Duration
}

// predict returns how long a freeze will at least take.
func (f freezes) predict(rehearsal time.Duration) time.Duration {
	// A rehearsal shares the disk with the writers. Without experience, only a hopeless freeze is not tried.
	const hopeful = 1.0 / 3
	return time.Duration(float64(rehearsal) * cmp.Or(f.ratio, hopeful))
}

// usual returns the time that both of the last freezes have taken.
func (f freezes) usual() time.Duration { return min(f.last[0], f.last[1]) }

// patience returns after how long a freeze is better given up and tried again.
func (f freezes) patience(rehearsal time.Duration) time.Duration {
	switch expected := max(f.predict(rehearsal), f.usual()); {
	case expected >= longFreeze:
		return 1<<63 - 1
	case expected < briefFreeze:
		return briefFreeze
	default:
		return 3 * expected
	}
}

func (f freezes) afterSuccess(rehearsal, frozen time.Duration) freezes {
	// A freeze that was slower than its rehearsal had a cause that a longer rehearsal does not multiply.
	return freezes{min(frozen.Seconds()/rehearsal.Seconds(), 1), [2]time.Duration{frozen, f.last[0]}}
}

// afterFailure makes the next freeze wait for a clearly shorter rehearsal, or a clearly higher limit.
func (f freezes) afterFailure(rehearsal, frozen time.Duration) freezes {
	return freezes{min(1.5*frozen.Seconds()/rehearsal.Seconds(), 3), [2]time.Duration{frozen, f.last[0]}}
}

// cost is where the time of a pass went.
type cost struct {
	all, walking time.Duration
	// untraced is the time for large files whose changes no tracer knows.
	untraced time.Duration
}

// Health is what a user should know of a mirror whose snapshots still succeed.
type Health struct {
	// Freeze is how long the last freezes took, if that is over a third of MaxPause. Cause says why, and Cure what helps.
	Freeze, MaxPause time.Duration
	Cause, Cure      string
}

// explain returns why the last pass took so long, and what helps besides a longer pause.
func (m *Mirror) explain() (cause, cure string) {
	untraced := m.large.untraced
	switch half := m.cost.all / 2; {
	case m.cost.untraced > half && errors.Is(untraced, writes.ErrNotExt4):
		return "each changed file has to be copied or compared as a whole, because " + untraced.Error(), "move the volume to a node with ext4"
	case m.cost.untraced > half && untraced != nil:
		return "each changed file has to be compared as a whole, because " + untraced.Error(),
			"move the volume to a node with Linux 5.15 or later that allows tracing"
	case m.cost.walking > half && errors.Is(m.scope.unwatched, writes.ErrManyDirs):
		return "all files of the volume have to be scanned, because " + writes.ErrManyDirs.Error(), "raise that sysctl"
	case m.cost.walking > half && m.scope.unwatched != nil:
		return "all files of the volume have to be scanned, because " + m.scope.unwatched.Error(), "move rarely changed files to a separate volume"
	}
	return "the tasks write about as fast as the disk can copy", "give the node a faster disk"
}

func (s *snapshot) costliest() *Mirror {
	return slices.MaxFunc(s.mirrors, func(a, b *Mirror) int { return cmp.Compare(a.cost.all, b.cost.all) })
}

func (s *snapshot) remember(f freezes) {
	for _, m := range s.mirrors {
		m.freezes = f
	}
}

func (s *snapshot) tooLong(outcome string) error {
	cause, cure := s.costliest().explain()
	return fmt.Errorf("%w: %s: %s. Raise the volume's option max_pause, or %s. A backup that uses 'dump:' does not freeze the tasks", ErrPause, outcome, cause, cure)
}

// publishHealth names a long freeze only for the mirror that causes it, and only if no error does.
func (s *snapshot) publishHealth(succeeded bool) {
	for _, m := range s.mirrors {
		var h Health
		if nearsLimit := succeeded && m.freezes.usual() > max(s.maxPause/3, notableFreeze); nearsLimit && m == s.costliest() {
			h.Freeze, h.MaxPause = m.freezes.usual(), s.maxPause
			h.Cause, h.Cure = m.explain()
		}
		m.health.Store(&h)
	}
}

func rounded(d time.Duration) string {
	if d < 10*time.Second {
		return d.Round(time.Millisecond).String()
	}
	return d.Round(time.Second).String()
}
