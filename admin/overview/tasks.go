package overview

import (
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/store"
	"skep/store/object"
)

// failureShown is how long a failed task stays among the current ones, so that a
// service that restarts often does not look healthy between its failures.
const failureShown = time.Minute

// currentTasks returns the tasks of a service that have not ended, and each slot's last
// failure if it is recent. The first of these is no longer shown after until.
func (s Swarm) currentTasks(service string, now time.Time) (table Table, until time.Time) {
	table, failures := Table{}, map[store.SlotKey]*object.Task{}
	for t := range s.Tasks.By(store.ByService, service) {
		if !object.Over(t) {
			table[t.ID] = s.task(t)
			continue
		}
		failed := t.Status.State == swarm.TaskStateFailed || t.Status.State == swarm.TaskStateRejected
		if !failed || now.Sub(t.Status.Timestamp) > failureShown {
			continue
		}
		key := store.SlotOf(t)
		if other := failures[key]; other == nil || t.Status.Timestamp.After(other.Status.Timestamp) {
			failures[key] = t
		}
	}
	for _, t := range failures {
		table[t.ID] = s.task(t)
		if end := t.Status.Timestamp.Add(failureShown); until.IsZero() || end.Before(until) {
			until = end
		}
	}
	return table, until
}

// History returns the tasks of a service that have ended.
func (s Swarm) History(service string) Table {
	table := Table{}
	for t := range s.Tasks.By(store.ByService, service) {
		if object.Over(t) {
			table[t.ID] = s.task(t)
		}
	}
	return table
}

func (s Swarm) task(t *object.Task) Task {
	r := Task{
		Service: t.ServiceID, Node: t.NodeID, State: t.Status.State, Desired: t.DesiredState,
		Since: t.Status.Timestamp.Unix(), Reason: t.Status.Err,
	}
	if t.Slot != 0 {
		r.Slot = t.SlotName()
	}
	if !s.UpToDate(t) {
		if rev := s.Revision(t.ServiceID, t.SpecVersion); rev != nil {
			r.Outdated = object.ImageOf(&rev.Spec)
		}
	}
	if object.Over(t) {
		return r
	}
	if n, ok := s.Nodes.Get(t.NodeID); ok && n.Status.State == swarm.NodeStateDown {
		r.State, r.Reason = "unknown", "its node is down"
	} else if ok && problems.Unconfirmed(n.Node) {
		r.State, r.Reason = "unknown", "its node is "+string(n.Status.State)
		r.Since = time.Unix(0, n.StateSince).Unix()
	}
	if s.Stale {
		r.State, r.Reason = "unknown", "the swarm has no leader"
	}
	if t.Leaving {
		r.Desired = swarm.TaskStateShutdown
	}
	var addresses []string
	for _, n := range t.Networks {
		for _, p := range n.Addresses {
			addresses = append(addresses, p.Addr().String())
		}
	}
	r.Addresses = strings.Join(addresses, " ")
	return r
}
