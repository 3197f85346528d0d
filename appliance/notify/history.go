package notify

import (
	"maps"
	"slices"
	"strings"
	"time"

	"skep/admin/problems"
	"skep/store/object"
)

const (
	// lasting is how long a problem must be there before it is posted, and be absent before its end is.
	lasting = time.Minute
	// A problem that returns within returnWindow goes on from what was seen of it. It is posted
	// when it has been there for a minute in all, or has come manyVisits times.
	returnWindow, manyVisits = 10 * time.Minute, 3
	// A problem that returns within flapWindow of its end must be absent for flapRest before it ends again.
	flapWindow, flapRest = time.Hour, 15 * time.Minute
)

// sighting is a problem that was seen from first to last, perhaps with gaps.
type sighting struct {
	problem     problems.Problem
	first, last time.Time
	// present is the time without the gaps, visits the number of stretches between them, and gap the longest.
	present, gap time.Duration
	visits       int
	// flaps is set if it has come back after its end.
	flaps bool
	// wordsKeys are the keys of all its sentences; see [problems.Problem.WordsKey].
	wordsKeys []string
}

// lasted reports whether the problem is worth a message.
func (s sighting) lasted() bool {
	keepsComing := s.visits >= manyVisits && s.last.Sub(s.first) >= lasting
	return s.present >= lasting || keepsComing
}

// rest is how long the problem must be absent to be over: well beyond the gaps that it has had.
func (s sighting) rest() time.Duration {
	if s.flaps {
		return flapRest
	}
	return min(max(lasting, 2*s.gap), flapRest)
}

// again returns the sighting after a look at now has found the problem. previous is the look before.
func (s sighting) again(previous, now time.Time) sighting {
	switch gap := now.Sub(s.last); {
	case s.visits == 0:
		s = sighting{first: now, visits: 1}
	case s.last.Equal(previous):
		s.present += gap
	case s.lasted() && gap > s.rest(): // its end was due to be posted
		s = sighting{first: now, visits: 1, flaps: true}
	case !s.lasted() && gap > returnWindow:
		s = sighting{first: now, visits: 1, flaps: s.flaps}
	default:
		s.visits++
		s.gap = max(s.gap, gap)
	}
	s.last = now
	return s
}

// history is what one manager has seen since began. The zero value has seen nothing.
type history struct {
	began, now time.Time
	seen       map[string]sighting // by key
	// unheard has the last time at which a node's report was missing, by the node's name.
	unheard map[string]time.Time
	// byWords is set while a manager's version has no kinds. Should it become the leader, it would
	// take a notice with any other key than its own for a problem that has ended.
	byWords bool
}

// observe adds the problems that exist at now.
func (h *history) observe(all []problems.Problem, unheard map[string]bool, now time.Time) {
	if h.seen == nil {
		h.began = now
		h.seen, h.unheard = map[string]sighting{}, map[string]time.Time{}
	}
	for _, p := range all {
		key := p.Key()
		s := h.seen[key]
		if s.last.Equal(now) {
			continue // a second problem with this key
		}
		s = s.again(h.now, now)
		if p.What != s.problem.What && !slices.Contains(s.wordsKeys, p.WordsKey()) {
			const most = 8
			s.wordsKeys = append(s.wordsKeys[:min(len(s.wordsKeys), most-1)], p.WordsKey())
		}
		s.problem = p
		h.seen[key] = s
	}
	for node := range unheard {
		h.unheard[node] = now
	}
	h.now = now
	maps.DeleteFunc(h.unheard, func(_ string, at time.Time) bool { return now.Sub(at) >= lasting })
	maps.DeleteFunc(h.seen, func(_ string, s sighting) bool {
		absent := now.Sub(s.last)
		return absent > flapWindow || absent > returnWindow && !s.lasted() && !s.flaps
	})
}

// keysOf returns the keys of the sightings that a notice is about. There can be two: while a
// node changes its version, its problem is seen with a kind and without one.
func (h *history) keysOf(n object.Notice) (keys []string) {
	if !problems.IsWordsKey(n.Key) {
		without := problems.Problem{What: n.What, Node: n.Node}.WordsKey()
		return slices.DeleteFunc([]string{n.Key, without}, func(key string) bool { return h.seen[key].visits == 0 })
	}
	for key, s := range h.seen {
		// A key of words can be the same for two subjects, such as the volumes 1db and 2db.
		if slices.Contains(s.wordsKeys, n.Key) && strings.Contains(n.What, s.problem.Subject.Name) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// ended reports whether a problem that was posted is known to be over. keys are from [history.keysOf].
func (h *history) ended(n object.Notice, keys []string) bool {
	if _, ok := h.unheard[n.Node]; ok && problems.Reported(n.What, n.Node) {
		return false
	}
	if len(keys) == 0 {
		return h.now.Sub(h.began) >= lasting
	}
	return !slices.ContainsFunc(keys, func(key string) bool {
		s := h.seen[key]
		return h.now.Sub(s.last) < s.rest()
	})
}
