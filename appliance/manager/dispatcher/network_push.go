package dispatcher

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/endpoints"
	"skep/appliance/wire"
	"skep/store"
	"skep/store/object"
)

// applyTime is how long the next set of network changes waits for the node to
// confirm the last one. Changes that come meanwhile are sent together.
const applyTime = 200 * time.Millisecond

// networkPush sends the nodes the state of their networks.
type networkPush struct {
	// followed is the last snapshot that the subscribers were updated with.
	// Assignments are made from it: only then is it known which stops have to wait.
	followed atomic.Pointer[store.Snapshot]

	mu          sync.Mutex // taken after the term's, if both are
	subscribers *endpoints.Subscribers
}

// followNetworks updates the subscribers with changes of the store.
func (t *term) followNetworks(ch store.Changes, now time.Time) endpoints.Result {
	t.networkPush.mu.Lock()
	defer t.networkPush.mu.Unlock()
	result := t.networkPush.subscribers.Follow(ch, now)
	t.networkPush.followed.Store(ch.Snapshot)
	if len(result.Late) > 0 {
		t.cfg.Logger.Warn("allowed tasks to stop although these nodes may still send connections to them", "nodes", result.Late)
	}
	for _, err := range result.Refused {
		t.cfg.Logger.Warn("an invalid network record was not sent to the nodes", "err", err)
	}
	return result
}

func (p *networkPush) since(s *session) []*wire.Networks {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.subscribers.Since(s.node, s.cursor)
}

func (p *networkPush) held(task string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.subscribers.Held(task)
}

func (p *networkPush) join(s *session) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s.cursor = p.subscribers.Join(s.node)
	s.cursor.Format = s.format
}

func (p *networkPush) unconfirmed(version uint64) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.subscribers.Unconfirmed(version)
}

func (p *networkPush) leave(s *session) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.subscribers.Leave(s.node, s.cursor)
}

// release wakes the sessions of the nodes whose tasks may stop now. The caller holds mu.
func (t *term) release(stops []endpoints.Stop) {
	for _, s := range stops {
		t.wake(s.Node, func(o *outbox) { o.assign = true })
	}
}

// networksApplied handles a node's confirmation of what its kernel has.
func (t *term) networksApplied(s *session, p *wire.NetworksApplied) {
	t.networkPush.mu.Lock()
	released, current := t.networkPush.subscribers.NetworksApplied(s.node, s.cursor, p.Networks)
	t.networkPush.mu.Unlock()
	if current {
		s.queue(func(o *outbox) { o.unapplied = false })
	}
	changed := s.leaving(t.cfg.Store.Snapshot(), p.Leaving)
	t.mu.Lock()
	defer t.mu.Unlock()
	s.ipsec = p.IPsecKeys
	t.release(released)
	if len(changed) > 0 {
		t.reportLocked(report{node: s.node, leaving: changed})
	}
}

// leaving returns the node's tasks whose Leaving flag in the store differs from the
// node's report: whether the node has stopped sending them connections. Tasks that
// ended, or that managers stop, are left out: their state already says it.
func (s *session) leaving(snap *store.Snapshot, all []string) map[string]bool {
	changed := map[string]bool{}
	for t := range snap.Tasks.By(store.Leaving, s.node) {
		changed[t.ID] = false
	}
	for _, id := range all {
		changed[id] = true
	}
	maps.DeleteFunc(changed, func(id string, is bool) bool {
		t, ok := snap.Tasks.Get(id)
		return !ok || t.Leaving == is || t.NodeID != s.node || len(t.Networks) == 0 ||
			object.Ended(t.Status.State) || object.Rank(t.DesiredState) >= object.Rank(swarm.TaskStateShutdown)
	})
	return changed
}

// sendNetworks sends the next part of the node's network changes and reports
// whether all were sent. It sends one part at a time so that heartbeats are answered
// in between.
func (t *term) sendNetworks(s *session, sent *sent, changed bool) (whole bool, err error) {
	if len(sent.networks) > 0 {
		if changed { // not of this set
			s.queue(func(o *outbox) { o.networks = true })
		}
	} else if changed {
		changed = false
		sent.networks = t.networkPush.since(s)
	}
	if len(sent.networks) == 0 {
		return true, nil
	}
	part := sent.networks[0]
	if !part.More { // before it can be answered
		s.queue(func(o *outbox) { o.unapplied = true })
	}
	sent.networks = slices.Delete(sent.networks, 0, 1) // which frees the part
	if err := s.send(&wire.Message{Networks: part}); err != nil {
		return false, err
	}
	if part.More {
		return false, nil
	}
	sent.applyTimer.Reset(applyTime)
	return !changed, nil
}

// sendDrained tells a node which of the tasks that it has withdrawn may stop now. The subscribers
// have followed snap.
func (t *term) sendDrained(s *session, sent *sent, snap *store.Snapshot) error {
	if snap == nil {
		return nil
	}
	var tasks []string
	for task := range snap.Tasks.By(store.Leaving, s.node) {
		if !object.Ended(task.Status.State) && !t.networkPush.held(task.ID) {
			tasks = append(tasks, task.ID)
		}
	}
	slices.Sort(tasks)
	if slices.Equal(tasks, sent.drained) {
		return nil
	}
	sent.drained = tasks
	return s.send(&wire.Message{Drained: &wire.Drained{Tasks: tasks}})
}
