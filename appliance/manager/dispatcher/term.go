package dispatcher

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/endpoints"
	"skep/appliance/manager/loop"
	"skep/appliance/wire"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

// term is the state of a dispatcher while its manager leads.
type term struct {
	cfg          Config
	ended        chan struct{} // closed when the term is over
	reportsReady chan struct{} // size 1: there are reports to write

	clocksChanged chan struct{} // size 1: clocks or suspects have changed
	suspects      *suspects
	throttle      wire.BulkThrottle // for everything that sessions send, except answers
	// managers is the list that all nodes are sent; follow replaces it.
	managers      atomic.Pointer[[]wire.Peer]
	nodeAddresses *nodeAddresses
	networkPush   networkPush
	inventoryMu   sync.Mutex // held while Config.ImageInventory is called

	mu         sync.Mutex // guards all below
	sessions   map[string]*session
	clocks     map[string]*clock // of the nodes that are not down
	registered map[string][]time.Time
	reports    []report
	nextWatch  time.Time // when the clocks are checked next; zero is never
	// crowdedUntil is when the nodes that connect together should all have a session.
	crowdedUntil time.Time
	// ran is when this process was last seen to run. No node is down before judgeFrom.
	ran, judgeFrom time.Time
	copies         map[string]*copied // by node
}

func newTerm(cfg Config, b *suspects) *term {
	return &term{
		cfg:           cfg,
		ended:         make(chan struct{}),
		reportsReady:  make(chan struct{}, 1),
		clocksChanged: make(chan struct{}, 1),
		sessions:      map[string]*session{},
		clocks:        map[string]*clock{},
		copies:        map[string]*copied{},
		suspects:      b,
		throttle:      cfg.Reads.Bulk(),
		nodeAddresses: newNodeAddresses(),
		registered:    map[string][]time.Time{},
		networkPush:   networkPush{subscribers: endpoints.NewSubscribers()},
	}
}

// end ends the term and all its sessions.
func (t *term) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	close(t.ended)
	for _, s := range t.sessions {
		s.end(errTermOver)
	}
}

// register makes a session the node's current one and ends the one before.
func (t *term) register(s *session, now time.Time) error {
	if _, ok := t.cfg.Store.Snapshot().Nodes.Get(s.node); !ok {
		return errkind.Errorf(errdefs.ErrNotFound, "node %s not found", s.node)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	select {
	case <-t.ended:
		return errNotLeading()
	default:
	}
	if original, refused := t.refuseCopy(s, now); refused {
		// Not counted as a registration: it does not come from the node itself.
		return errkind.Errorf(errdefs.ErrPermissionDenied,
			"node %s is connected from elsewhere (%s): another machine has the same identity, as after its data directory was copied; run 'docker swarm leave --force' on the machine that should not be this node",
			s.node, cmp.Or(original, "this manager"))
	}
	var late []time.Time
	for _, at := range t.registered[s.node] {
		if now.Sub(at) < registrationSpan {
			late = append(late, at)
		}
	}
	if len(late) >= maxRegistrations {
		return errkind.Errorf(errdefs.ErrResourceExhausted, "node %s exceeded rate limit count of registrations", s.node)
	}
	t.registered[s.node] = append(late, now)
	if old := t.sessions[s.node]; old != nil {
		old.end(errReplaced)
	}
	t.sessions[s.node] = s
	t.networkPush.join(s)
	t.clocks[s.node] = &clock{until: now.Add(missedHeartbeats * t.period()), heard: now}
	t.watchAt(t.clocks[s.node].down(t.suspects.is(s.node), t.period()))
	return nil
}

// isOtherMachine reports whether a session comes from a second machine with the
// node's identity while the first one still sends heartbeats. A new process at the
// same address, or the same process at a new address, is the same machine. The
// caller holds mu.
func (t *term) isOtherMachine(s *session, now time.Time) bool {
	old, c := t.sessions[s.node], t.clocks[s.node]
	if old == nil || c == nil || old.instance == s.instance || old.address == s.address {
		return false
	}
	period := t.period()
	return now.Before(c.heard.Add(period + 2*period/jitter))
}

func (t *term) unregister(s *session, now time.Time) {
	t.inventoryMu.Lock()
	defer t.inventoryMu.Unlock()
	t.mu.Lock()
	if t.sessions[s.node] == s {
		delete(t.sessions, s.node)
		if c := t.clocks[s.node]; c != nil {
			c.lost, c.returning = now, true
			t.watchAt(now.Add(reconnectTime))
		}
	}
	t.networkPush.leave(s)
	alone := t.sessions[s.node] == nil
	t.mu.Unlock()
	if alone && t.cfg.ImageInventory != nil {
		t.cfg.ImageInventory(s.node, nil)
	}
}

// setInventory passes on a node's image inventory if the session is still current.
func (t *term) setInventory(s *session, h *wire.ImageInventory) {
	if t.cfg.ImageInventory == nil {
		return
	}
	t.inventoryMu.Lock()
	defer t.inventoryMu.Unlock()
	t.mu.Lock()
	current := t.sessions[s.node] == s
	t.mu.Unlock()
	if current {
		t.cfg.ImageInventory(s.node, h)
	}
}

// setGossipKeys notes which version of the gossip keys a node has.
func (t *term) setGossipKeys(s *session, version uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s.keys = version
}

// invite requests a stream from a node and reports whether the node has a session.
func (t *term) invite(node, stream string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.sessions[node]
	if s != nil {
		s.queue(func(o *outbox) { o.openStreams = append(o.openStreams, stream) })
	}
	return s != nil
}

// generation implements [Dispatcher.Generation].
func (t *term) generation(node string) (g uint64, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.sessions[node]
	if s == nil {
		return 0, false
	}
	return s.generation, true
}

// follow wakes the sessions that a change of the store may concern, and ends those
// of removed nodes.
func (t *term) follow(ctx context.Context) error {
	return loop.Follow(ctx, t.cfg.Store, func(prev *store.Snapshot, ch store.Changes, now time.Time) (loop.Changes, time.Time) {
		peers := ch.All
		for _, k := range ch.Keys {
			peers = peers || k.Kind == object.KindNode && !same(peer(prev, k.ID), peer(ch.Snapshot, k.ID))
		}
		if peers {
			t.managers.Store(managers(ch.Snapshot))
		}
		moved := t.nodeAddresses.follow(ch)
		result := t.followNetworks(ch, now)
		t.mu.Lock()
		defer t.mu.Unlock()
		if peers || moved {
			for node, s := range t.sessions {
				s.queue(func(o *outbox) {
					o.addState(outbox{swarm: peers, nodes: moved, assign: ch.All})
				})
				if ch.All {
					t.endIfRemoved(node)
				}
			}
		}
		for node := range result.Nodes {
			t.wake(node, func(o *outbox) { o.networks = true })
		}
		for _, k := range ch.Keys {
			t.changed(prev, ch.Snapshot, k)
		}
		for was, is := range ch.Tasks(prev) {
			if from, to := assignmentOf(was), assignmentOf(is); from != to {
				t.wake(cmp.Or(to.node, from.node), func(o *outbox) { o.assign = true }) // a task never moves
			}
		}
		t.release(result.Released)
		return loop.Changes{}, result.Next
	})
}

// changed wakes the sessions that a changed node or cluster concerns. The caller holds mu.
func (t *term) changed(prev, snap *store.Snapshot, k store.Key) {
	switch k.Kind {
	case object.KindCluster:
		for node := range t.sessions {
			t.wake(node, func(o *outbox) { o.swarm = true })
		}
	case object.KindNode:
		t.wake(k.ID, func(o *outbox) { o.swarm = true })
		if ipsecEnd(prev, k.ID) != ipsecEnd(snap, k.ID) {
			for node := range t.sessions {
				t.wake(node, func(o *outbox) { o.ipsec = true })
			}
		}
		t.endIfRemoved(k.ID)
		t.repeatReplica(snap, k.ID)
	default:
	}
}

func (t *term) wake(node string, do func(*outbox)) {
	if s := t.sessions[node]; s != nil {
		s.queue(do)
	}
}

// endIfRemoved ends the session of a node that was removed from the swarm.
func (t *term) endIfRemoved(node string) {
	// The state that the loop has reached may be from before the node joined and registered.
	if _, ok := t.cfg.Store.Snapshot().Nodes.Get(node); ok {
		return
	}
	delete(t.clocks, node)
	delete(t.registered, node)
	delete(t.copies, node)
	t.wake(node, func(o *outbox) {
		o.refuse = errkind.Errorf(wire.ErrRemoved, "Permission denied: node %s was removed from swarm", node)
	})
}

// repeatReplica stores a node's report of its Raft ID again once the node is to be a
// manager: before that the report was ignored.
func (t *term) repeatReplica(snap *store.Snapshot, node string) {
	n, ok := snap.Nodes.Get(node)
	s := t.sessions[node]
	if !ok || s == nil || s.replica == nil || n.Spec.Role != swarm.NodeRoleManager || n.ManagerStatus != nil {
		return
	}
	t.reportLocked(report{node: node, replica: s.replica})
}
