package notify

import (
	"maps"
	"time"

	"skep/admin/problems"
	"skep/store/object"
)

// The notifier looks at the swarm's problems every few seconds, but should not post each change: a problem that lasts
// a moment is noise, and one that comes and goes would flood the channel. This file keeps the history of each
// problem, and decides when it has lasted long enough to be posted, and has been absent long enough to count as over.
//
// A notice is the stored record of a posted problem. It has the problem's key, which is made from its kind, subject
// and node.

const (
	// lasting is how long a problem must be there before it is posted, and be absent before its end is.
	lasting = time.Minute
	// A problem that returns within returnWindow continues its earlier sighting. It is posted
	// when it has been there for a minute in all, or has appeared manyVisits times.
	returnWindow, manyVisits = 10 * time.Minute, 3
	// A problem that returns within flapWindow of its end must be absent for flapRest before it ends again.
	flapWindow, flapRest = time.Hour, 15 * time.Minute
)

// sighting is a problem that was seen from first to last, perhaps with gaps.
type sighting struct {
	problem     problems.Problem
	first, last time.Time
	// present is the time for which it was there, and gap the longest time for which it was not.
	present, gap time.Duration
	// visits is how often it has appeared.
	visits int
	// flaps is set if it has come back after its end.
	flaps bool
}

// lasted reports whether the problem is worth a message.
func (s sighting) lasted() bool {
	keepsComing := s.visits >= manyVisits && s.last.Sub(s.first) >= lasting
	// The next deploy clears these at once, and its author may not know that the last one was undone.
	isEvent := s.problem.Kind == problems.RolledBack || s.problem.Kind == problems.UpdateRolledBack
	return s.present >= lasting || keepsComing || isEvent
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
	case s.visits == 0: // it is new
		s = sighting{first: now, visits: 1}
	case s.last.Equal(previous): // it has been there without a gap
		s.present += gap
	case s.lasted() && gap > s.rest(): // it is back after its end was due to be posted
		s = sighting{first: now, visits: 1, flaps: true}
	case !s.lasted() && gap > returnWindow: // it was brief and long ago, so start again
		s = sighting{first: now, visits: 1, flaps: s.flaps}
	default: // it is back after a short gap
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
}

// observe adds the problems that exist at now. unheard has the names of the nodes whose reports are missing.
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

// ended reports whether a problem that was posted is known to be over.
func (h *history) ended(n object.Notice) bool {
	if _, ok := h.unheard[n.Node]; ok && problems.Reported(n.What, n.Node) {
		return false // the node that found the problem is not reporting, so the absence says nothing
	}
	s, wasSeen := h.seen[n.Key]
	if !wasSeen { // this manager has never seen it, which counts once it has watched long enough
		return h.now.Sub(h.began) >= lasting
	}
	return h.now.Sub(s.last) >= s.rest()
}
