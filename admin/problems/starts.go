package problems

import (
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	// forgetAfter is how long a problem must be absent before its next occurrence gets a new start. A service whose
	// tasks keep failing looks healthy for a moment between two of them.
	forgetAfter = 20 * time.Second
	// maxShared limits the starts that the leader hands to another manager, and that are saved.
	maxShared = 2000
)

// Memory remembers when each problem began, its "start". The checks look only at the present, and most cannot tell
// how long a problem has lasted. Memory gives such a problem the time at which it was first seen, and keeps a start
// from moving forward while the problem lasts. The zero value is empty.
//
// Each problem is dated in one place, so that all managers show the same time. A node dates its own problems, and
// reports them with their starts. The leader dates those of the swarm. The other managers adopt its starts, and
// continue from them if they become the leader.
type Memory struct {
	own, swarm starts
}

// Shared returns the starts of the swarm's problems, in Unix seconds by [Problem.Key].
func (m *Memory) Shared() map[string]int64 { return m.swarm.export() }

// Adopt replaces the starts of the swarm's problems with the leader's.
func (m *Memory) Adopt(shared map[string]int64) { m.swarm.replace(shared) }

// saved is a [Memory] in JSON.
type saved struct{ Own, Swarm map[string]int64 }

// MarshalJSON implements [json.Marshaler].
func (m *Memory) MarshalJSON() ([]byte, error) {
	return json.Marshal(saved{Own: m.own.export(), Swarm: m.swarm.export()})
}

// UnmarshalJSON implements [json.Unmarshaler].
func (m *Memory) UnmarshalJSON(text []byte) error {
	var s saved
	if err := json.Unmarshal(text, &s); err != nil {
		return err
	}
	m.own.replace(s.Own)
	m.swarm.replace(s.Swarm)
	return nil
}

// dateOwn sets the starts of all problems that this node has found of itself. m may be nil.
func (m *Memory) dateOwn(all []*Problem, f Facts) {
	if m != nil {
		m.own.date(all, f.Now)
		m.own.forgetAbsent(all, f.Now)
	}
}

// dateSwarm sets the starts of all problems of the swarm. m may be nil.
func (m *Memory) dateSwarm(all []*Problem, f Facts) {
	if m == nil {
		return
	}
	m.swarm.date(all, f.Now)
	if !f.Stale { // without a leader, most checks find nothing although their problems last
		m.swarm.forgetAbsent(all, f.Now)
	}
}

// starts has the starts of one set of problems: the node's own, or the swarm's.
type starts struct {
	mu   sync.Mutex
	seen map[string]span // guarded by mu; by [Problem.Key]
}

// span is the record of one problem. missed is when it was first found absent, and is zero while the problem exists.
type span struct{ start, missed time.Time }

// over reports whether the problem has been absent for long enough to be forgotten.
func (s span) over(now time.Time) bool { return !s.missed.IsZero() && now.Sub(s.missed) >= forgetAfter }

// export returns up to maxShared starts, in Unix seconds.
func (s *starts) export() map[string]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]int64{}
	keys := slices.Sorted(maps.Keys(s.seen))
	for _, key := range keys[:min(len(keys), maxShared)] {
		all[key] = s.seen[key].start.Unix()
	}
	return all
}

// replace adopts the result of an export. If that may have been truncated, it is merged with the present starts.
func (s *starts) replace(all map[string]int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(all) < maxShared || s.seen == nil {
		s.seen = map[string]span{}
	}
	for key, start := range all {
		s.seen[key] = span{start: time.Unix(start, 0)}
	}
}

// date sets the start of each problem to the earliest of the remembered start, the start that its check gave it, and
// now.
func (s *starts) date(all []*Problem, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.seen == nil {
		s.seen = map[string]span{}
	}
	for _, p := range all {
		key, start := p.Key(), earliest(now, p.Since)
		if known, ok := s.seen[key]; ok && !known.over(now) {
			start = earliest(start, known.start)
		}
		s.seen[key] = span{start: start}
		*p = p.WithSince(start)
	}
}

// forgetAbsent marks the remembered problems that are not in all as absent, and drops those absent for forgetAfter.
func (s *starts) forgetAbsent(all []*Problem, now time.Time) {
	present := map[string]bool{}
	for _, p := range all {
		present[p.Key()] = true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, known := range s.seen {
		if !present[key] && known.missed.IsZero() {
			s.seen[key] = span{start: known.start, missed: now}
		}
	}
	maps.DeleteFunc(s.seen, func(_ string, known span) bool { return known.over(now) })
}

// earliest returns the earlier of two times. One that is zero does not count.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// unixTime converts a stored time, in which 0 means that there is none.
func unixTime(nanoseconds int64) time.Time {
	if nanoseconds == 0 {
		return time.Time{}
	}
	return time.Unix(0, nanoseconds)
}
