package notify

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"skep/admin/problems"
	"skep/store/object"
)

const (
	// lasting is how long a problem must last before it is posted, and be absent before its end is.
	lasting = time.Minute
	// maxGap is how long a problem may be absent without its minute beginning again.
	maxGap = 20 * time.Second
	// A problem that returns within flapWindow must be absent for flapRest before it ends again.
	flapWindow, flapRest = time.Hour, 15 * time.Minute
	// maxTold limits the notices in a record. Further problems wait for room.
	maxTold = 200
	// overflowKey is the key of the notice that says so.
	overflowKey = "overflow"
)

// sighting is a problem that was seen from first to last.
type sighting struct {
	problem     problems.Problem
	first, last time.Time
	flaps       bool
}

func (s sighting) lasted() bool { return s.last.Sub(s.first) >= lasting }

// history is what one manager has seen since began. The zero value has seen nothing.
type history struct {
	began, now time.Time
	seen       map[string]sighting // by key
	// unheard has the last time at which a node's report was missing, by the node's name.
	unheard map[string]time.Time
}

// observe adds the problems that exist at now.
func (h *history) observe(all []problems.Problem, unheard map[string]bool, now time.Time) {
	if h.seen == nil {
		*h = history{began: now, seen: map[string]sighting{}, unheard: map[string]time.Time{}}
	}
	for _, p := range all {
		key := p.Key()
		s, known := h.seen[key]
		if interrupted := s.last.Before(h.now) && now.Sub(s.last) > maxGap; !known || interrupted {
			s = sighting{first: now, flaps: s.flaps || s.lasted() && now.Sub(s.last) > lasting}
		}
		s.problem, s.last = p, now
		h.seen[key] = s
	}
	for node := range unheard {
		h.unheard[node] = now
	}
	h.now = now
	maps.DeleteFunc(h.unheard, func(_ string, at time.Time) bool { return now.Sub(at) >= lasting })
	maps.DeleteFunc(h.seen, func(_ string, s sighting) bool {
		return now.Sub(s.last) > flapWindow || now.Sub(s.last) >= lasting && !s.lasted() && !s.flaps
	})
}

// ended reports whether a problem that was posted is known to be over.
func (h *history) ended(n object.Notice) bool {
	if _, ok := h.unheard[n.Node]; ok && problems.Reported(n.What, n.Node) {
		return false
	}
	s, ok := h.seen[n.Key]
	switch {
	case !ok:
		return h.now.Sub(h.began) >= lasting
	case s.flaps:
		return h.now.Sub(s.last) >= flapRest
	}
	return h.now.Sub(s.last) >= lasting
}

// untold returns the problems that have lasted and that a notifier has not got, the oldest first.
func (h *history) untold(n *object.Notifier) (all []entry) {
	told := map[string]bool{}
	for _, t := range n.Told {
		told[t.Key] = true
	}
	for key, s := range h.seen {
		if p := s.problem; !told[key] && s.lasted() && s.last.Equal(h.now) && !problems.OfFailing(p.What, n) {
			all = append(all, entryOf(key, p, s.first))
		}
	}
	slices.SortFunc(all, func(a, b entry) int {
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.What, b.What), cmp.Compare(a.Key, b.Key))
	})
	return all
}

// changes are what one message says.
type changes struct {
	begun, ended []entry
	// told replaces the notifier's notices once the message is posted.
	told []object.Notice
}

// plan returns what a notifier is to be told.
func plan(h *history, n *object.Notifier) (c changes) {
	var overflow []object.Notice
	for _, t := range n.Told {
		switch {
		case t.Key == overflowKey:
			overflow = append(overflow, t)
		case h.ended(t):
			c.ended = append(c.ended, entryOfNotice(t))
		default:
			c.told = append(c.told, t)
		}
	}
	c.begun = h.untold(n)
	room := max(0, maxTold-len(c.told))
	waiting := len(c.begun) > room
	c.begun = c.begun[:min(room, len(c.begun))]
	switch {
	case waiting && overflow == nil:
		what := fmt.Sprintf("the swarm has more than %d problems: further ones are posted when others end", maxTold)
		c.begun = slices.Insert(c.begun, 0, entryOf(overflowKey, problems.Problem{What: what, Hint: "skep status"}, h.now))
	case overflow != nil && !waiting && h.now.Sub(h.began) >= lasting:
		c.ended = append(c.ended, entryOfNotice(overflow[0]))
	default:
		c.told = append(c.told, overflow...)
	}
	for _, e := range c.begun {
		c.told = append(c.told, object.Notice{Key: e.Key, What: e.What, Node: e.Node, Since: e.Since.UnixNano()})
	}
	return c
}
