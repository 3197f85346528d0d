package dispatcher

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/endpoints"
	"skep/appliance/wire"
	"skep/pki"
	"skep/store/errkind"
	"skep/store/object"
	"skep/store/pace"
)

// session is one connection of one node.
type session struct {
	node string
	// generation is that of the node's certificate; 0 in the same process.
	generation uint64
	instance   string        // the process that has the node's identity
	address    string        // the connection's source address; empty in the same process
	format     object.Format // the node's level: send it no message or field above that
	replica    *wire.Replica // guarded by the term's mu: the last report of the node
	conn       *wire.Conn
	end        func(error)   // ends the session; the first reason counts
	changed    chan struct{} // size 1: there is something in out
	pending    atomic.Int32  // reports that are not written yet
	period     atomic.Int64  // the last that the node was told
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
	out outbox // guarded by mu, as are the next two
	// sender sends the outbox. It is nil before the welcome and after the end. Its goroutine lives
	// only while there is something to send: its stack would be a quarter of an idle session.
	sender  func()
	sending bool
	senders sync.WaitGroup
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

// addState adds the parts of the state that another outbox names.
func (o *outbox) addState(more outbox) {
	o.swarm, o.nodes, o.networks = o.swarm || more.swarm, o.nodes || more.nodes, o.networks || more.networks
	o.ipsec, o.assign = o.ipsec || more.ipsec, o.assign || more.assign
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
	pace.Signal(s.changed)
	if s.sender != nil && !s.sending {
		s.sending = true
		s.senders.Go(s.sender)
	}
}

// rest reports whether nothing was queued since the last take. Then the sender must return.
func (s *session) rest() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sending = len(s.changed) > 0
	return !s.sending
}

func (s *session) setSender(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sender = f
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
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	s := &session{
		node:       from.ID,
		generation: from.Generation,
		address:    address(conn),
		conn:       wire.NewConn(conn),
		end:        end,
		changed:    make(chan struct{}, 1),
	}
	if err := t.begin(ctx, s); err != nil {
		return ended(err)
	}
	defer func() { t.unregister(s, time.Now()) }()
	t.cfg.Logger.InfoContext(ctx, "node registered", "node", s.node)
	t.converse(ctx, s)
	err := ended(context.Cause(ctx))
	t.cfg.Logger.InfoContext(ctx, "session ended", "node", s.node, "err", err)
	return err
}

// begin receives the node's hello, and registers or refuses the session.
func (t *term) begin(ctx context.Context, s *session) error {
	m, err := s.conn.Receive(timeout)
	if err != nil {
		return err
	}
	switch {
	case m.Hello == nil:
		err = errkind.Errorf(errdefs.ErrInvalidArgument, "session of node %s does not begin with a hello", s.node)
	case m.Hello.Protocol != wire.Protocol:
		err = errkind.Errorf(errdefs.ErrInvalidArgument, "node %s speaks protocol %d, but this manager speaks protocol %d", s.node, m.Hello.Protocol, wire.Protocol)
	default:
		t.logRejected(s, m.Prune())
		s.replica, s.instance = m.Hello.Replica, m.Hello.Instance
		s.format = object.FormatOf(&m.Hello.Description)
		if err = t.checkVersion(s.node, &m.Hello.Description, time.Now()); err == nil {
			err = t.encryptFor(ctx, s.node, m.Hello.DataPath)
		}
		if err == nil {
			err = t.register(s, time.Now())
		}
	}
	if err != nil {
		_ = s.send(&wire.Message{Error: wire.Refuse(err)}) // the reason matters, also if the node is gone
		return err
	}
	t.logTakenReplica(s, m.Hello.Replica)
	t.report(report{
		node: s.node, state: swarm.NodeStateReady, address: s.address,
		description: &m.Hello.Description, replica: m.Hello.Replica, dataPath: m.Hello.DataPath, boot: m.Hello.Boot,
	})
	return nil
}

// converse sends and receives until the session has ended.
func (t *term) converse(ctx context.Context, s *session) {
	if err := t.welcome(s); err != nil {
		s.end(err)
		return
	}
	sent := &sent{assignments: assigner{node: s.node, format: s.format}}
	sent.applyTimer = time.AfterFunc(time.Hour, func() { s.queue(func(o *outbox) { o.unapplied = false }) })
	defer sent.applyTimer.Stop()
	s.setSender(func() {
		if err := t.sendLoop(ctx, s, sent); err != nil {
			s.end(err)
		}
	})
	s.queue(func(o *outbox) { o.swarm, o.nodes, o.networks, o.assign = true, true, true, true })
	s.end(t.receiveLoop(ctx, s))
	s.setSender(nil)
	s.senders.Wait()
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
