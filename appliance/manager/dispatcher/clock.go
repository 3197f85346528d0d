package dispatcher

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/store"
	"skep/store/object"
	"skep/store/pace"
)

const (
	// reconnectTime is how long a node whose session ended has to begin another before
	// it is called disconnected.
	reconnectTime = time.Second
	// probeTimeout is how long a node that gossip suspects has to answer a probe,
	// which requests a heartbeat within minPeriod.
	probeTimeout = minPeriod + 1500*time.Millisecond
	// connectRate is how many sessions a second a small and busy manager can begin.
	connectRate = 100

	msgLeader  = `Node moved to "unknown" state due to leadership change in cluster`
	msgMissed  = "heartbeat failure"
	msgUnknown = `heartbeat failure for node in "unknown" state`
	msgLost    = "node is currently trying to find new manager"
)

// clock holds the times from which follows when a node is down.
type clock struct {
	until  time.Time // the node is down at this time, unless a heartbeat moves it
	heard  time.Time // when the last message came
	lost   time.Time // when the session ended; zero if there is one, or the end was reported
	probed time.Time // when a heartbeat was last requested at once; zero is never
	// returning: the session has ended, and until has not been moved for that.
	returning bool
	// suspected is when gossip began to suspect the node; zero if that was before this clock.
	suspected time.Time
	// witnessed is when the node's keeper last answered that its containers run.
	witnessed time.Time
	// refused is when the node was last refused because of its version.
	refused time.Time
	// away: the node was reported as away.
	away bool
}

// held returns until when the node's containers are taken to run, although it has no session.
func (c *clock) held() time.Time {
	held := c.witnessed.Add(witnessTime)
	if retried := c.refused.Add(refusedTime); retried.After(held) {
		return retried
	}
	return held
}

// down returns the time at which the node is down if no further message comes.
// Gossip alone never makes a node down. A node that gossip suspects only has less
// time: until probeTimeout after the probe or, if it was not probed since its last
// message, until its next heartbeat is overdue.
func (c *clock) down(dead bool, period time.Duration) time.Time {
	if !dead {
		return c.until
	}
	deadline := c.heard.Add(period + 2*period/jitter)
	if c.probed.After(c.heard) {
		deadline = c.probed.Add(probeTimeout)
	}
	if asked := c.suspected.Add(askTime); deadline.Before(asked) {
		deadline = asked
	}
	if deadline.Before(c.until) {
		return deadline
	}
	return c.until
}

// beliefs are the nodes that gossip takes for dead.
type suspects struct {
	mu   sync.Mutex
	dead map[string]bool // guarded by mu
}

func (b *suspects) set(node string, dead bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if dead {
		b.dead[node] = true
	} else {
		delete(b.dead, node)
	}
}

func (b *suspects) is(node string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.dead[node]
}

// Suspect notes whether gossip takes a node for dead. A suspected node that has a
// session is asked for a heartbeat at once.
func (d *Dispatcher) Suspect(node string, dead bool) {
	d.suspects.set(node, dead)
	if t := d.term.Load(); t != nil {
		if dead {
			t.probe(node, time.Now())
		}
		pace.Signal(t.clocksChanged)
	}
}

// probe requests a heartbeat from a node at once.
func (t *term) probe(node string, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.clocks[node]
	if c == nil {
		return
	}
	c.suspected = now
	if t.sessions[node] != nil {
		c.probed = now
		t.wake(node, func(o *outbox) { o.probe = true })
	}
}

// start gives the nodes that were up time to find the new leader. If an earlier
// leader already waited for a node, it gets only the rest of that time, but at
// least three heartbeats. A large swarm also gets the time for its handshakes.
func (t *term) start(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	snap := t.cfg.Store.Snapshot()
	period := t.period()
	t.ran = now
	message := object.NodeReason(msgLeader)
	if t.cfg.Outage != nil && t.cfg.Outage() {
		message = object.NodeAwaited
	}
	t.managers.Store(managers(snap))
	t.nodeAddresses.follow(store.Changes{Snapshot: snap, All: true})
	t.followNetworks(store.Changes{Snapshot: snap, All: true}, now)
	t.crowdedUntil = now.Add(leaderHeartbeats*period + connectTime(snap.Nodes.Len()))
	for n := range snap.Nodes.All() {
		t.recallCopy(n, now)
		if n.Status.State == swarm.NodeStateDown {
			continue
		}
		until := now.Add(leaderHeartbeats * period)
		if n.Status.State == swarm.NodeStateUnknown && n.StateSince != 0 {
			rest, least := time.Unix(0, n.StateSince).Add(leaderHeartbeats*period), now.Add(missedHeartbeats*period)
			if rest.Before(until) {
				until = rest
			}
			if until.Before(least) {
				until = least
			}
		}
		t.clocks[n.ID] = &clock{until: until.Add(connectTime(snap.Nodes.Len())), heard: now}
		if n.Status.State != swarm.NodeStateUnknown || message != msgLeader {
			t.reports = append(t.reports, report{node: n.ID, state: swarm.NodeStateUnknown, message: message})
		}
	}
	pace.Signal(t.reportsReady)
}

// connectTime is the time for the handshakes of many nodes.
func connectTime(nodes int) time.Duration { return time.Duration(nodes/connectRate) * time.Second }

// afterCrowd moves the deadline of a node without a session, if many are absent. They connect in
// no order, so it gets at least the time that any other has. The caller holds mu.
func (t *term) afterCrowd(deadline time.Time, absent int) time.Time {
	if absent < connectRate {
		return deadline
	}
	if own := deadline.Add(connectTime(absent)); own.After(t.crowdedUntil) {
		t.crowdedUntil = own
	}
	return t.crowdedUntil
}

// alive sets the time at which a node is down.
func (t *term) alive(s *session, until time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c := t.clocks[s.node]; c != nil && t.sessions[s.node] == s {
		c.until = until
		t.watchAt(until) // the period may have become shorter
	}
}

// setHeard notes that a message came from a node.
func (t *term) setHeard(s *session, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c := t.clocks[s.node]; c != nil && t.sessions[s.node] == s {
		c.heard = now
	}
}

// watch reports the nodes whose heartbeats are overdue.
func (t *term) watch(ctx context.Context) error {
	for {
		next := t.expire(time.Now())
		if err := loop.Wait(ctx, t.clocksChanged, next); err != nil {
			return err
		}
	}
}

func (t *term) expire(now time.Time) (next time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.noteRunning(now)
	if now.Before(t.judgeFrom) {
		t.nextWatch = t.judgeFrom
		return t.judgeFrom
	}
	period, absent := t.period(), len(t.clocks)-len(t.sessions)
	for node, c := range t.clocks {
		if c.returning && !c.until.After(now) {
			c.returning, c.until = false, t.afterCrowd(c.until, absent)
		}
		if at := c.down(t.suspects.is(node), period); at.After(now) {
			next = loop.Earliest(next, at)
		} else if held := c.held(); held.After(now) {
			t.markAway(node, c)
			next = loop.Earliest(next, held)
		} else {
			t.markDown(node, now)
			continue
		}
		if c.lost.IsZero() || c.away {
			continue
		}
		if at := c.lost.Add(reconnectTime); at.After(now) {
			next = loop.Earliest(next, at)
			continue
		}
		c.lost = time.Time{}
		t.reportLocked(report{node: node, state: swarm.NodeStateDisconnected, message: msgLost})
	}
	if soonest := now.Add(time.Duration(len(t.clocks)/100) * time.Millisecond); !next.IsZero() && next.Before(soonest) {
		next = soonest // many nodes that are lost together share one check
	}
	t.nextWatch = next
	return next
}

// watchAt has the clocks checked at a time, or before. The caller holds mu.
func (t *term) watchAt(at time.Time) {
	if t.nextWatch.IsZero() || at.Before(t.nextWatch) {
		pace.Signal(t.clocksChanged)
	}
}

// nodeLeft marks a node that leaves the swarm as down at once.
func (t *term) nodeLeft(s *session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.sessions[s.node] != s {
		return
	}
	delete(t.sessions, s.node)
	delete(t.clocks, s.node)
	t.reportLocked(report{node: s.node, state: swarm.NodeStateDown, message: object.NodeLeft})
}

// markDown reports a node as down and ends its session. The caller holds mu.
func (t *term) markDown(node string, now time.Time) {
	c := t.clocks[node]
	t.cfg.Logger.Warn("declared a node down", "node", node, "hostname", t.hostname(node),
		"silent_for", now.Sub(c.heard).Round(100*time.Millisecond), "session", t.sessions[node] != nil,
		"suspected_by_gossip", t.suspects.is(node), "was_away", c.away)
	delete(t.clocks, node)
	if s := t.sessions[node]; s != nil {
		delete(t.sessions, node)
		s.queue(func(o *outbox) { o.refuse = fmt.Errorf("node %s: %s", node, msgMissed) })
	}
	message := object.NodeReason(msgMissed)
	if n, ok := t.cfg.Store.Snapshot().Nodes.Get(node); ok && n.Status.State == swarm.NodeStateUnknown {
		message = msgUnknown
		if object.NodeReasonOf(n.Status) == object.NodeAwaited {
			message = object.NodeLate
		}
	}
	t.reportLocked(report{node: node, state: swarm.NodeStateDown, message: message})
}

func (t *term) hostname(node string) string {
	if n, ok := t.cfg.Store.Snapshot().Nodes.Get(node); ok {
		return n.Description.Hostname
	}
	return ""
}
