// Package crashes counts the crashes and OOM kills of a node's containers, and decides when they are a problem.
//
// The counts are kept apart from the containers, because each crash of a service's task is that of a new container,
// and the task history may keep none of them. They only feed "skep status": losing them delays a warning.
package crashes

import (
	"encoding/json"
	"os"
	"slices"
	"sync"
	"time"

	"skep/store/durable"
)

// maxSeries limits a [Ledger].
const maxSeries = 200

// Ledger has the series of a node. Its methods may be called from any goroutine.
type Ledger struct {
	path string

	mu  sync.Mutex
	all []Series // guarded by mu; the most recent last
}

// Open returns the ledger that is saved at path, or an empty one. The file belongs on a tmpfs: it is written at each
// failure, and the crashes of programs that wait for each other after a boot must not add up over several boots.
func Open(path string) *Ledger {
	l := &Ledger{path: path}
	if text, err := os.ReadFile(path); err == nil && json.Unmarshal(text, &l.all) != nil {
		l.all = nil
	}
	return l
}

// Add records a failure.
func (l *Ledger) Add(f Failure) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var s Series
	i := slices.IndexFunc(l.all, func(s Series) bool { return s.Subject == f.Subject && s.Killed == f.Killed })
	if i >= 0 {
		s = l.all[i]
	} else if len(l.all) >= maxSeries { // the oldest makes way, and a problem only if all are problems
		i = max(0, slices.IndexFunc(l.all, func(s Series) bool { return !s.isProblem(f.At) }))
	}
	if i >= 0 {
		l.all = slices.Delete(l.all, i, i+1)
	}
	s.add(f)
	l.all = append(l.all, s)
	l.saveLocked()
}

// Forget drops the series of the subjects that match.
func (l *Ledger) Forget(matches func(Subject) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := len(l.all)
	l.all = slices.DeleteFunc(l.all, func(s Series) bool { return matches(s.Subject) })
	if len(l.all) != before {
		l.saveLocked()
	}
}

// Problems returns the series that are to be reported at now, the oldest problem first, and without their incidents.
func (l *Ledger) Problems(now time.Time) (found []Series) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.all {
		if s.isProblem(now) {
			s.Incidents = nil
			found = append(found, s)
		}
	}
	slices.SortFunc(found, func(a, b Series) int { return a.Since.Compare(b.Since) })
	return found
}

func (l *Ledger) saveLocked() {
	text, _ := json.Marshal(l.all)               // it has only strings, numbers and times
	_ = durable.ReplaceFile(l.path, text, 0o600) // else a restart of the node starts the counts again
}
