package seed

// A volume that still has an image's files has no data, so its task may start on another node if this one is lost. The
// leader asks for that every few seconds, so the files are read only when their metadata has changed.

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"sync"
	"time"

	"skep/exec/fstree"
)

const (
	// A volume above these limits counts as changed, because reading it would keep the leader waiting.
	maxWatchedSize    = 256 << 20
	maxWatchedEntries = 50_000
	// settled is how old a change time must be to show later changes: the kernel's clock for files is coarse.
	settled = 2 * time.Second
	// forgotten is how long an answer is kept that nobody asks for.
	forgotten = time.Hour
)

// Watcher tells which volumes still match their seeds. Its zero value is ready for use.
type Watcher struct {
	mu      sync.Mutex
	answers map[string]answer // by directory
}

type answer struct {
	// stamp stands for the seed and the metadata of the files. It is empty if they must be read again.
	stamp   string
	matches bool
	asked   time.Time
}

// Unchanged reports whether a volume has exactly the files that an image gave it. In doubt it reports false.
func (w *Watcher) Unchanged(ctx context.Context, volume string) bool {
	s, found := Read(volume)
	if !found || s.Size > maxWatchedSize || s.Entries > maxWatchedEntries || !s.MayMatch(ctx, volume) {
		return false
	}
	now := time.Now()
	stamp := s.stamp(ctx, volume, now)
	w.mu.Lock()
	defer w.mu.Unlock()
	a := w.answers[volume]
	if stamp == "" || stamp != a.stamp {
		a = answer{stamp: stamp, matches: s.Matches(ctx, volume)}
	}
	if ctx.Err() != nil {
		return false // an interrupted comparison must not be remembered
	}
	a.asked = now
	if w.answers == nil {
		w.answers = map[string]answer{}
	}
	maps.DeleteFunc(w.answers, func(_ string, old answer) bool { return now.Sub(old.asked) > forgotten })
	w.answers[volume] = a
	return a.matches
}

// stamp returns [answer.stamp] for the present files of a volume.
func (s Seed) stamp(ctx context.Context, volume string, now time.Time) string {
	sum, isSettled := sha256.New(), true
	err := s.walk(ctx, volume, func(e *fstree.Entry) error {
		isSettled = isSettled && now.Sub(time.Unix(e.Stamp.Ctime.Sec, 0)) > settled+time.Second
		_, err := fmt.Fprintf(sum, "%q %v\n", e.Path, e.Stamp)
		return err
	})
	if err != nil || !isSettled {
		return ""
	}
	return s.Sum + string(sum.Sum(nil))
}
