package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"skep/appliance/manager/loop"
	"skep/store/object"
)

const (
	// retell is how long a task keeps the reason in its status before another one replaces it:
	// nodes that come and go would change it all the time.
	retell = 5 * time.Second
	// relook is how often a group is checked only to renew its reason.
	relook = time.Second
)

// wait says why a task gets no node. The zero value says that it gets one.
type wait struct {
	reason object.Reason
	text   string
	// timed is set if time alone may end the wait.
	timed bool
}

// lasting returns a wait that somebody has to end, and passing one that ends by itself.
func lasting(text string) wait { return wait{reason: object.ReasonUnplaceable, text: text} }
func passing(text string) wait { return wait{reason: object.ReasonDelayed, text: text} }

func (w wait) waits() bool { return w.reason != object.ReasonNone }

// forNode returns w as the cause of a wait for a node that has some data.
func (w wait) forNode(n *object.Node, data string) wait {
	w.text = fmt.Sprintf("waiting for node %s, which has %s: %s", cmp.Or(n.Description.Hostname, n.ID), data, w.text)
	return w
}

// refusal is the state of a group that fits on no node.
type refusal struct {
	// stale: the reason may have changed.
	stale bool
	// again is when to renew a stale reason.
	again time.Time
	// homes are the nodes that tasks of the group wait for. Any change of one may end the wait.
	homes []string
}

// retry drops the refusals of groups that fit on a changed node.
func (m *mirror) retry() {
	if len(m.changed) == 0 {
		return
	}
	for g, r := range m.stuck {
		r.stale = true
		for id := range m.changed {
			if n := m.nodes[id]; slices.Contains(r.homes, id) || (n != nil && m.demand(g).check(n) == fit) {
				delete(m.stuck, g)
				break
			}
		}
	}
	clear(m.changed)
}

// due reports whether a group is to be tried now. If not, next is when to try it if nothing
// changes, or zero.
func (m *mirror) due(g group, now time.Time) (ok bool, next time.Time) {
	switch r := m.stuck[g]; {
	case r == nil:
		return true, time.Time{}
	case !r.stale:
		return false, time.Time{}
	case r.again.After(now):
		return false, r.again
	default:
		return true, time.Time{}
	}
}

// refuse notes that a task fits on no node, and writes the reason to its status unless that
// is already there or was written less than retell ago.
func (s *Scheduler) refuse(t *object.Task, g group, why wait, now time.Time, c *loop.Changes) {
	r := s.mirror.stuck[g]
	if r == nil {
		r = &refusal{}
		s.mirror.stuck[g] = r
	}
	at := t.Status.Timestamp.Add(retell)
	switch {
	case t.Says(why.text):
	case t.Reason != object.ReasonNone && at.After(now):
		r.stale = true
	default:
		next := t.Clone().(*object.Task)
		next.Status.Timestamp = now
		next.Explain(why.reason, why.text)
		c.Update = append(c.Update, next)
		s.refused[g] = true
	}
	if soonest := now.Add(relook); at.Before(soonest) {
		at = soonest
	}
	r.again = loop.Earliest(r.again, at)
}
