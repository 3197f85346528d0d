package dispatcher

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/store/errkind"
)

// receiveLoop handles the node's messages until the session ends. Decoding grows its stack to
// 16 KiB. Go halves that again only if the wait for a message takes less than 3 KiB of it, so the
// functions from the port to here have few variables.
func (t *term) receiveLoop(ctx context.Context, s *session) error {
	for {
		// A node learns of a shorter period only with its next heartbeat.
		p := max(t.period(), defaultPeriod, time.Duration(s.period.Load()))
		m, err := s.conn.Receive(missedHeartbeats * (p + p/jitter))
		if err == nil {
			err = t.handle(ctx, s, m)
		}
		if err != nil {
			return err
		}
	}
}

// handle returns an error if the message ends the session.
func (t *term) handle(ctx context.Context, s *session, m *wire.Message) error {
	t.setHeard(s, time.Now())
	t.logRejected(s, m.Prune())
	switch {
	case m.Heartbeat != nil:
		t.setGossipKeys(s, m.Heartbeat.Keys)
		s.queue(func(o *outbox) { o.heartbeat = true })
	case m.Describe != nil:
		return t.describe(ctx, s, m.Describe)
	case m.Leave != nil:
		t.nodeLeft(s)
		return errGone
	case m.ImageInventory != nil:
		t.setInventory(s, m.ImageInventory)
	case m.NetworksApplied != nil:
		t.networksApplied(s, m.NetworksApplied)
	case m.Acknowledge != nil:
		s.queue(func(o *outbox) { o.unacknowledged = false })
	case m.Statuses != nil:
		seq := m.Statuses.Sequence
		return t.take(s, report{node: s.node, tasks: m.Statuses.Tasks, done: func() {
			s.queue(func(o *outbox) { o.acknowledge = max(o.acknowledge, seq) })
		}})
	default:
		t.logRejected(s, errors.New("unexpected message type for a manager"))
	}
	return nil
}

func (t *term) describe(ctx context.Context, s *session, d *wire.Describe) error {
	if err := t.encryptFor(ctx, s.node, d.DataPath); err != nil {
		return err
	}
	t.mu.Lock()
	s.replica = d.Replica
	t.mu.Unlock()
	t.logTakenReplica(s, d.Replica)
	return t.take(s, report{node: s.node, description: &d.Description, replica: d.Replica, dataPath: d.DataPath, boot: d.Boot, tunnelKey: d.TunnelKey})
}

// logTakenReplica logs that a node reports the Raft ID of another node's replica,
// which is not stored.
func (t *term) logTakenReplica(s *session, m *wire.Replica) {
	snap := t.cfg.Store.Snapshot()
	if n, ok := snap.Nodes.Get(s.node); ok && m != nil && n.Spec.Role == swarm.NodeRoleManager && taken(snap, s.node, m.RaftID) {
		t.logRejected(s, fmt.Errorf("the node reports the Raft ID %s, which belongs to another node", m.RaftID))
	}
}

// logRejected logs why a part of a node's message was left out. A node may repeat
// the message, so the same reason is logged once.
func (t *term) logRejected(s *session, err error) {
	if err != nil && err.Error() != s.lastRejected {
		s.lastRejected = err.Error()
		t.cfg.Logger.Error("rejected part of a node's message", "node", s.node, "err", err)
	}
}

// take queues a report of a session. The session ends if more than maxPending
// reports wait, so that a node cannot fill the manager's memory.
func (t *term) take(s *session, r report) error {
	if s.pending.Add(1) > maxPending {
		return errkind.Errorf(errdefs.ErrResourceExhausted, "node %s sends reports faster than they can be stored", s.node)
	}
	done := r.done
	r.done = func() {
		s.pending.Add(-1)
		if done != nil {
			done()
		}
	}
	t.report(r)
	return nil
}
