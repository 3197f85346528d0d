package dispatcher

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"skep/appliance/base"
	"skep/appliance/manager/endpoints"
	"skep/appliance/wire"
	"skep/pki"
)

// session is one connection of one node.
type session struct {
	node string
	// generation is that of the node's certificate; 0 in the same process.
	generation uint64
	instance   string        // the process that has the node's identity
	address    string        // the connection's source address; empty in the same process
	replica    *wire.Replica // guarded by the term's mu: the last report of the node
	conn       *wire.Conn
	replaced   chan struct{} // closed when another session takes over
	changed    chan struct{} // size 1: there is something in out
	pending    atomic.Int32  // reports that are not written yet
	keys       uint64        // guarded by the term's mu: the version of the gossip's keys that the node has
	// hasIPsecKeys says that the node was sent IPsec keys; ipsec is the version that
	// it has confirmed. Both are guarded by the term's mu.
	hasIPsecKeys bool
	ipsec        uint64

	// lastRejected is the last reason that logRejected logged. It belongs to the
	// receiving goroutine.
	lastRejected string

	// cursor is the node's position in the endpoint state. It belongs to the subscribers.
	cursor *endpoints.Cursor

	mu  sync.Mutex
	out outbox // guarded by mu
}

// outbox says which messages are to be sent.
type outbox struct {
	heartbeat, assign, swarm, nodes, networks, ipsec bool
	// probe: request the next heartbeat at once.
	probe       bool
	openStreams []string
	acknowledge uint64 // statuses up to this are stored; 0 is none
	// unacknowledged: the node has not yet stored the last assignments.
	unacknowledged bool
	// unapplied: the node has not yet confirmed the last network changes, and
	// applyTime is not over.
	unapplied bool
	refuse    error // ends the session
}

var (
	errReplaced = errors.New("another session took over")
	errGone     = errors.New("the node left the swarm")
	errTermOver = errors.New("this manager no longer leads")
)

func (s *session) queue(change func(*outbox)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.out)
	base.Signal(s.changed)
}

// take returns what can be sent now and leaves the rest in the outbox.
func (s *session) take() outbox {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.out
	s.out = outbox{unacknowledged: o.unacknowledged, unapplied: o.unapplied}
	if o.unacknowledged {
		s.out.assign = o.assign
		o.assign = false
	} else if o.assign {
		s.out.unacknowledged = true
	}
	// Assignments are preceded by the networks of their tasks, so these do not wait.
	if o.unapplied && !o.assign {
		s.out.networks = o.networks
		o.networks = false
	}
	return o
}

func (t *term) serve(ctx context.Context, conn net.Conn, from pki.Node) error {
	node := from.ID
	s := &session{
		node:       node,
		generation: from.Generation,
		address:    address(conn),
		conn:       wire.NewConn(conn),
		replaced:   make(chan struct{}),
		changed:    make(chan struct{}, 1),
	}
	m, err := s.conn.Receive(timeout)
	if err != nil {
		return ended(err)
	}
	switch {
	case m.Hello == nil:
		err = base.Errorf(errdefs.ErrInvalidArgument, "session of node %s does not begin with a hello", node)
	case m.Hello.Protocol != wire.Protocol:
		err = base.Errorf(errdefs.ErrInvalidArgument, "node %s speaks protocol %d, this manager %d", node, m.Hello.Protocol, wire.Protocol)
	default:
		t.logRejected(s, m.Prune())
		s.replica, s.instance = m.Hello.Replica, m.Hello.Instance
		err = t.register(s, time.Now())
	}
	if err != nil {
		return errors.Join(err, s.send(&wire.Message{Error: wire.Refuse(err)}))
	}
	defer func() { t.unregister(s, time.Now()) }()
	t.cfg.Logger.InfoContext(ctx, "node registered", "node", node)
	t.logTakenReplica(s, m.Hello.Replica)
	t.report(report{
		node: node, state: swarm.NodeStateReady, address: s.address,
		description: &m.Hello.Description, replica: m.Hello.Replica, dataPath: m.Hello.DataPath, boot: m.Hello.Boot,
	})
	s.queue(func(o *outbox) { o.swarm, o.nodes, o.networks, o.assign = true, true, true, true })
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error { return t.receiveLoop(s) })
	err = ended(t.sendLoop(gctx, s)) // the error of receiveLoop if that ended first
	_ = conn.Close()                 // ends receiveLoop
	_ = g.Wait()
	t.cfg.Logger.InfoContext(ctx, "session ended", "node", node, "err", err)
	return err
}

// ended returns nil for errors that are normal ends of a session.
func ended(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrClosedPipe) || errors.Is(err, net.ErrClosed) ||
		errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, errReplaced) || errors.Is(err, errGone) || errors.Is(err, errTermOver) {
		return nil
	}
	return err
}

// address returns the source IP address of a TCP connection, else "".
func address(conn net.Conn) string {
	if a, ok := conn.RemoteAddr().(*net.TCPAddr); ok {
		return a.IP.String()
	}
	return ""
}

// sendLoop welcomes the node and sends what is queued until the session ends.
func (t *term) sendLoop(ctx context.Context, s *session) error {
	welcome := &wire.Welcome{Session: base.NewID(), Period: t.nextPeriod()}
	if err := s.send(&wire.Message{Welcome: welcome}); err != nil {
		return err
	}
	sent := &sent{items: map[item]int{}, applyTimer: time.NewTimer(time.Hour)}
	defer sent.applyTimer.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-t.ended:
			return errTermOver
		case <-s.replaced:
			return errReplaced
		case <-sent.applyTimer.C:
			s.queue(func(o *outbox) { o.unapplied = false })
			continue
		case <-s.changed:
		}
		o := s.take()
		if o.refuse != nil {
			return errors.Join(o.refuse, s.send(&wire.Message{Error: wire.Refuse(o.refuse)}))
		}
		if err := t.sendOutbox(s, sent, o); err != nil {
			return err
		}
	}
}

// sendOutbox sends the messages that the outbox names.
func (t *term) sendOutbox(s *session, sent *sent, o outbox) error {
	if o.heartbeat || o.probe {
		next := t.nextPeriod()
		if o.heartbeat {
			t.alive(s, time.Now().Add(missedHeartbeats*next))
		}
		if o.probe {
			next = minPeriod
		}
		if err := s.send(&wire.Message{Heartbeat: &wire.Heartbeat{Period: next}}); err != nil {
			return err
		}
	}
	if o.acknowledge > 0 {
		if err := s.send(&wire.Message{Acknowledge: &wire.Acknowledge{Statuses: o.acknowledge}}); err != nil {
			return err
		}
	}
	for _, name := range o.openStreams {
		if err := s.send(&wire.Message{OpenStream: &wire.OpenStream{Stream: name}}); err != nil {
			return err
		}
	}
	if o.swarm {
		now, err := sent.swarmUpdate(t.cfg.Store.Snapshot(), *t.managers.Load(), s.node)
		if err == nil && now != nil {
			err = s.send(&wire.Message{Swarm: now})
		}
		if err != nil {
			return err
		}
	}
	if o.nodes {
		if err := t.sendNodes(s, sent); err != nil {
			return err
		}
	}
	if o.swarm || o.networks || o.ipsec {
		if err := t.sendIPsecKeys(s, sent); err != nil {
			return err
		}
	}
	snap := t.networkPush.followed.Load() // read before the networks are sent, so that these are of this state or a later one
	whole, err := t.sendNetworks(s, sent, o.networks || o.assign)
	if err != nil || !o.assign {
		return err
	}
	if !whole {
		s.queue(func(o *outbox) { o.assign, o.unacknowledged = true, false })
		return nil
	}
	set, err := sent.nextAssignments(snap, s.node, t.networkPush.held)
	if err != nil {
		return err
	}
	if set == nil {
		s.queue(func(o *outbox) { o.unacknowledged = false })
		return nil
	}
	parts, left := set.Parts()
	for _, i := range left {
		t.cfg.Logger.Error("object is too large to be sent to the node", "node", s.node, "kind", string(i.Kind), "id", i.Key, "bytes", len(i.Data))
	}
	for _, part := range parts {
		if err := s.send(&wire.Message{Assignments: part}); err != nil {
			return err
		}
	}
	return nil
}

func (t *term) sendNodes(s *session, sent *sent) error {
	if t.cfg.Store.Snapshot().BeyondMesh(s.node) {
		if sent.noNodes {
			return nil
		}
		sent.nodes, sent.noNodes = 0, true
		return s.send(&wire.Message{Nodes: &wire.Nodes{Complete: true}})
	}
	sent.noNodes = false
	var changed *wire.Nodes
	if changed, sent.nodes = t.nodeAddresses.since(sent.nodes); changed == nil {
		return nil
	}
	for _, part := range changed.Parts() {
		if err := s.send(&wire.Message{Nodes: part}); err != nil {
			return err
		}
	}
	return nil
}

func (s *session) send(m *wire.Message) error { return s.conn.Send(m, timeout) }

func version(n uint64) string { return strconv.FormatUint(n, 10) }
