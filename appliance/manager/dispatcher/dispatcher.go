// Package dispatcher holds the sessions with the nodes' agents while this manager
// leads. It sends each node its assignments and stores what the nodes report.
//
// A node receives one complete set of assignments and then the changes, in order.
// A set holds only what the node's own tasks need, so no node learns the secrets
// of another. The dispatcher accepts from a node its own description and the
// status of its own tasks; a status never goes back. A node that misses three
// heartbeats is down.
//
// Workers listen on no port. [Dispatcher.Connect] reaches a node by asking it, over
// its session, to open a stream; [Dispatcher.Attach] hands that stream to the
// waiting call.
//
// The package decides nothing about tasks. It does not authenticate connections:
// callers of [Dispatcher.Serve] and Attach do that first.
//
// # Batches
//
// One goroutine maps changes to sessions, one writes reports, one watches the clocks;
// each session has a reader, and a writer while it has something to send. Statuses that
// arrive during a write go together in the next one, and a session's next set waits until
// the last one is acknowledged. So batches grow with load, and an idle swarm waits for
// nothing. The nodes' addresses are one list for all sessions: each gets all of it once and
// then the changes, or all again if it is more than 4096 changes behind. Workers beyond the
// mesh are not in it, and do not get it.
//
// # When a node is down
//
// A node is disconnected a second after its session ended, and down after three missed
// heartbeats, or at once when it leaves. If gossip suspects it, it must send a heartbeat
// within 2.5 s; without a session it is down after one missed heartbeat. Gossip alone
// makes no node down. The time at which a state began is in the store, so a new leader
// does not restart the wait for unknown nodes, or the day after which the tasks of a node
// that is down are orphaned. A node whose session has ended gets a second more for every
// hundred that have none, since the manager cannot take them all at once.
//
// A node without a session whose keeper process reports running containers is away, not down
// (package net/presence): it is disconnected, and keeps its tasks for as long as the keeper
// responds. Time in which the leader was stalled does not count towards any timeout. After an outage of the
// whole swarm, the message of a node says that it has not come back yet (package store/homes).
//
// The stop of a task waits for every node that is not down and may send connections to it: for
// 15 seconds at most, or for two if the node has no session. A node that stops a task by itself
// is told when the others have followed ([wire.Drained]).
//
// If two machines have one identity, as after a data directory was copied, the one with
// the session keeps it. Another process ([wire.Hello] has its instance) from another
// address is refused, and docker info gives the reason. Once both were seen to run at the
// same time, the copy's address stays refused, and is in the node's status message, until it
// has not tried for 30 s.
//
// Other managers reach a node through the leader. A node has 10 s to open a requested
// stream.
package dispatcher

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"

	"skep/appliance/wire"
	"skep/net/presence"
	"skep/pki"
	"skep/store"
	"skep/store/errkind"
)

const (
	// The period of a node's heartbeats: the default, and the bounds of what the
	// swarm's spec may set. Each period is up to 1/jitter longer or shorter.
	defaultPeriod = 5 * time.Second
	minPeriod     = time.Second
	maxPeriod     = time.Minute
	jitter        = 10

	missedHeartbeats = 3 // heartbeats until a node is down
	leaderHeartbeats = 6 // the same, after a change of leader
	timeout          = 5 * time.Second

	// Limits for one node: the length of its boot ID in bytes, and the number of
	// reports that wait to be written.
	maxBoot    = 64
	maxPending = 64

	// A node may register maxRegistrations times within registrationSpan.
	maxRegistrations = 3
	registrationSpan = 8 * time.Second
)

// Config is what a dispatcher needs.
type Config struct {
	Store  store.Proposer
	Logger *slog.Logger
	// Reads is the throttle for reads from the sessions' connections. It may be nil.
	Reads wire.Throttle
	// ImageInventory, if not nil, receives the image inventories of nodes, in order
	// for each node, and nil when a node's session has ended. It must not block.
	ImageInventory func(node string, h *wire.ImageInventory)
	// Ask asks the keepers of nodes which containers run, and returns the answers by node,
	// within a second. If it is nil, a node without a process is lost.
	Ask func(ctx context.Context, questions []presence.Question) map[string]presence.Answer
	// Outage, if not nil, reports whether this manager has been without a leader for longer than
	// an election takes, or since it started. It is called when the manager begins to lead.
	Outage func() bool
}

// Dispatcher serves sessions while [Dispatcher.Run] runs.
type Dispatcher struct {
	cfg  Config
	term atomic.Pointer[term] // nil while not leading
	// dialed is unbuffered, so that connections are accepted only while leading.
	dialed   chan dialed
	suspects suspects
	streams
}

type dialed struct {
	conn net.Conn
	node string
}

// New returns a dispatcher that does not lead yet.
func New(cfg Config) *Dispatcher {
	if cfg.Reads == nil {
		cfg.Reads = wire.NewThrottle()
	}
	return &Dispatcher{
		cfg: cfg, dialed: make(chan dialed),
		suspects: suspects{dead: map[string]bool{}}, streams: streams{wanted: map[string]*pairing{}},
	}
}

// Run is one term of leadership. It returns when ctx ends or the store fails;
// then all sessions end.
func (d *Dispatcher) Run(ctx context.Context) error {
	t := newTerm(d.cfg, &d.suspects)
	t.start(time.Now())
	d.term.Store(t)
	defer func() {
		d.term.Store(nil)
		t.end()
	}()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return t.follow(ctx) })
	g.Go(func() error { return t.write(ctx) })
	g.Go(func() error { return t.watch(ctx) })
	g.Go(func() error { return t.pulse(ctx) })
	g.Go(func() error { return t.inquire(ctx) })
	g.Go(func() error { return d.accept(ctx, g) })
	return g.Wait()
}

// Serve holds a session with a node over conn and closes conn at the end. node
// comes from the certificate of the connection. The error is nil if the node ended
// the session or a newer session replaced it.
func (d *Dispatcher) Serve(ctx context.Context, conn net.Conn, node pki.Node) error {
	defer conn.Close()
	if t := d.term.Load(); t != nil {
		return t.serve(ctx, conn, node)
	}
	return refuseSession(wire.NewConn(conn))
}

func refuseSession(c *wire.Conn) error {
	err := errNotLeading()
	// The agent sends its hello before it reads; an in-memory pipe has no buffer.
	if _, rerr := c.Receive(timeout); rerr == nil {
		err = errors.Join(err, c.Send(&wire.Message{Error: wire.Refuse(err)}, timeout))
	}
	return err
}

// Dial connects the agent of node in the same process. It waits up to timeout for
// this manager to lead.
func (d *Dispatcher) Dial(ctx context.Context, node string) (net.Conn, error) {
	here, there := net.Pipe()
	t := time.NewTimer(timeout)
	defer t.Stop()
	var err error
	select {
	case d.dialed <- dialed{there, node}:
		return here, nil
	case <-t.C:
		err = errNotLeading()
	case <-ctx.Done():
		err = ctx.Err()
	}
	return nil, errors.Join(err, here.Close(), there.Close())
}

// Generation returns the generation of the certificate that a node's session was
// opened with, 0 for the agent in this process. ok is false without a session.
func (d *Dispatcher) Generation(node string) (g uint64, ok bool) {
	if t := d.term.Load(); t != nil {
		return t.generation(node)
	}
	return 0, false
}

// Unconfirmed returns the nodes whose proxies are up and may not follow a version of the store yet. ok is
// false while this manager does not lead.
func (d *Dispatcher) Unconfirmed(version uint64) (nodes []string, ok bool) {
	t := d.term.Load()
	if t == nil || t.networkPush.followed.Load() == nil {
		return nil, false
	}
	return t.networkPush.unconfirmed(version), true
}

// Sessions returns the number of nodes that have a session.
func (d *Dispatcher) Sessions() int {
	t := d.term.Load()
	if t == nil {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.sessions)
}

// HaveKeys reports whether all nodes that are not down have confirmed the gossip
// keys of that version.
func (d *Dispatcher) HaveKeys(version uint64) bool {
	t := d.term.Load()
	if t == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for node := range t.clocks {
		if s := t.sessions[node]; s == nil || s.keys < version {
			return false
		}
	}
	return true
}

// HaveIPsecKeys reports whether all nodes that were sent IPsec keys have confirmed
// that version in their kernels. Nodes without a session are not waited for: they
// are sent all valid keys when they connect.
func (d *Dispatcher) HaveIPsecKeys(version uint64) bool {
	t := d.term.Load()
	if t == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.sessions {
		if s.hasIPsecKeys && s.ipsec < version {
			return false
		}
	}
	return true
}

// accept serves the connections that [Dispatcher.Dial] makes.
func (d *Dispatcher) accept(ctx context.Context, g *errgroup.Group) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case c := <-d.dialed:
			g.Go(func() error {
				// The end of a session must not end the term.
				if err := d.Serve(ctx, c.conn, pki.Node{ID: c.node}); err != nil && ctx.Err() == nil {
					d.cfg.Logger.WarnContext(ctx, "session failed", "node", c.node, "err", err)
				}
				return nil
			})
		}
	}
}

func errNotLeading() error {
	return errkind.Errorf(errdefs.ErrUnavailable, "this manager does not lead the swarm")
}

// period returns the time between the heartbeats of a node.
func (t *term) period() time.Duration {
	c := t.cfg.Store.Snapshot().Cluster()
	if c == nil || c.Spec.Dispatcher.HeartbeatPeriod <= 0 {
		return defaultPeriod
	}
	return min(max(c.Spec.Dispatcher.HeartbeatPeriod, minPeriod), maxPeriod)
}

// nextPeriod returns the time until a node's next heartbeat, with jitter.
func (t *term) nextPeriod() time.Duration {
	p := t.period()
	return p - p/jitter + rand.N(2*p/jitter)
}
