package notify

import (
	"cmp"
	"slices"
	"time"

	"skep/admin/problems"
	"skep/store/object"
)

const (
	// maxTold limits the notices in a record. Further problems wait for room.
	maxTold = 200
	// overflowKey is the key of the notice that says so.
	overflowKey = "overflow"
)

// untold returns the problems that have lasted and whose keys are not in told, the oldest first. An
// acknowledged one is not among them. If it was posted before, it stays open until it really ends.
func (h *history) untold(n *object.Notifier, told map[string]bool) (all []entry) {
	for key, s := range h.seen {
		p := s.problem
		ownFailure := p.Kind == problems.NotifierFails && p.Subject.Name == n.Name
		if told[key] || !s.lasted() || !s.last.Equal(h.now) || ownFailure || p.Acknowledged != nil {
			continue
		}
		if p.Since.IsZero() || s.first.Before(p.Since) { // one that comes and goes began with its first visit
			p.Since = s.first
		}
		all = append(all, entryOf(key, p))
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
	told := map[string]bool{}
	for _, t := range n.Told {
		told[t.Key] = true
		switch {
		case t.Key == overflowKey:
			overflow = append(overflow, t)
		case h.ended(t):
			c.ended = append(c.ended, h.endOf(t))
		default:
			c.told = append(c.told, t)
		}
	}
	c.begun = h.untold(n, told)
	room := max(0, maxTold-len(c.told))
	waiting := len(c.begun) > room
	c.begun = c.begun[:min(room, len(c.begun))]
	switch {
	case waiting && overflow == nil:
		p := problems.New(problems.TooManyProblems, "", maxTold).WithHint("skep status").WithSince(h.now)
		c.begun = slices.Insert(c.begun, 0, entryOf(overflowKey, p))
	case overflow != nil && !waiting && h.now.Sub(h.began) >= lasting:
		c.ended = append(c.ended, h.endOf(overflow[0]))
	default:
		c.told = append(c.told, overflow...)
	}
	for _, e := range c.begun {
		c.told = append(c.told, noticeOf(e))
	}
	return c
}

func noticeOf(e entry) object.Notice {
	return object.Notice{Key: e.Key, What: e.What, Node: e.Node, Since: e.Since.UnixNano(), About: &object.NoticeData{
		Kind: string(e.Kind), Severity: string(e.Severity), Type: string(e.Subject.Type), Name: e.Subject.Name, Part: e.Subject.Part,
	}}
}

// endOf returns the entry for the end of a posted problem.
func (h *history) endOf(n object.Notice) entry {
	p := problems.New(problems.Unclassified, n.Node, n.What).OnNode(n.Node)
	switch s, wasSeen := h.seen[n.Key]; {
	case n.About != nil:
		a := n.About
		p.Kind, p.Severity = problems.Kind(a.Kind), problems.Severity(a.Severity)
		p.Subject = problems.Subject{Type: problems.SubjectType(a.Type), Name: a.Name, Part: a.Part}
	case wasSeen: // the swarm's format level was too low for the record to have them
		p.Kind, p.Severity, p.Subject = s.problem.Kind, s.problem.Severity, s.problem.Subject
	case n.Node == "":
		p.Subject.Type = problems.OfSwarm
	}
	return entryOf(n.Key, p.WithSince(time.Unix(0, n.Since)))
}
