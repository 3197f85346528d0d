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
	period     atomic.Int64  // the last that the node was told
	keys       uint64        // guarded by the term's mu: the version of the gossip's keys that the node has
	// hasIPsecKeys says that the node was sent IPsec keys; ipsec is the version that
	// it has confirmed. Both are guarded by the term's mu.
	hasIPsecKeys bool
	ipsec        uint64

	tasks changedTasks // guarded by the term's mu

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
