package problems

import (
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	// forgetAfter is how long a problem must be absent before it gets a new start. A service whose
	// tasks keep failing is well for a moment between two of them.
	forgetAfter = 20 * time.Second
	// maxShared limits the starts that the leader hands to another manager, and that are saved.
	maxShared = 2000
)

// Memory gives a start to the problems whose facts have none, and keeps a start from moving when
// the facts that showed it are gone. The zero value is empty.
//
// Each problem is dated in one place, so that all managers show the same time. A node dates its own
// problems, and reports them with their starts. The leader dates those of the swarm. The other
// managers adopt its starts, and go on from them if they become the leader.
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

type starts struct {
	mu   sync.Mutex
	seen map[string]span // guarded by mu; by [Problem.Key]
}

// span has the start of a problem, and the first look that missed it; zero while it is there.
type span struct{ start, missed time.Time }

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

// replace takes the result of an export.
func (s *starts) replace(all map[string]int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(all) < maxShared || s.seen == nil { // otherwise some are missing, and ours stay
		s.seen = map[string]span{}
	}
	for key, start := range all {
		s.seen[key] = span{start: time.Unix(start, 0)}
	}
}

// date gives each problem the earliest of its remembered start, its own and now.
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

// forgetAbsent notes that the problems that are not among all are absent.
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
