package growthtest

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/nodetest"
	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/store/object"
)

const timeout = time.Minute

// agents are simulated workers. Each has a certificate and a connection of its own, sends
// heartbeats, acknowledges what it is sent, and reports its tasks in their desired states.
type agents struct {
	// machine has their sockets.
	machine *nodetest.Node
	// dialing limits the handshakes at a time, as a manager does for one address.
	dialing chan struct{}
	// ready counts the sessions that have their first assignments.
	ready atomic.Int64
	// removed counts the tasks that were deleted.
	removed atomic.Int64
	// assigned gets the time at which a new task arrived.
	assigned chan time.Time

	cancel context.CancelFunc
	all    sync.WaitGroup
}

// connect begins a session for each node.
func (a *agents) connect(b *testing.B, to *nodetest.Node, nodes []*object.Node, ids []*control.Identity) {
	b.Helper()
	ctx, cancel := context.WithCancel(b.Context())
	a.cancel = cancel
	for i, n := range nodes {
		a.all.Go(func() {
			for ctx.Err() == nil {
				_ = a.session(ctx, wire.Peer{Addr: to.Addr.String() + ":2377"}, n, ids[i]) // as an agent, it tries again
				select {
				case <-time.After(rand.N(time.Second)):
				case <-ctx.Done():
				}
			}
		})
	}
}

func (a *agents) disconnect() {
	a.cancel()
	a.all.Wait()
}

func (a *agents) dial(ctx context.Context, network, addr string) (c net.Conn, err error) {
	err = a.machine.Do(func() (err error) {
		c, err = new(net.Dialer).DialContext(ctx, network, addr)
		return err
	})
	return c, err
}

func (a *agents) session(ctx context.Context, to wire.Peer, n *object.Node, id *control.Identity) error {
	a.dialing <- struct{}{}
	dialed := sync.OnceFunc(func() { <-a.dialing })
	defer dialed()
	d := control.NewDialer(control.DialerConfig{Identity: func() *control.Identity { return id }, Dial: a.dial, Logger: slog.New(slog.DiscardHandler)})
	defer d.Close()
	defer context.AfterFunc(ctx, d.Close)()
	stream, err := d.Stream(ctx, to, "/session")
	if err != nil {
		return err
	}
	s := &session{agents: a, conn: wire.NewConn(stream)}
	s.send(&wire.Message{Hello: &wire.Hello{Protocol: wire.Protocol, Description: n.Description, Instance: n.ID}})
	for {
		m, err := s.conn.Receive(timeout)
		if err != nil {
			return err
		}
		s.answer(m)
		if m.Assignments != nil && m.Assignments.Complete && !m.Assignments.More {
			dialed()
			a.ready.Add(1)
			defer a.ready.Add(-1)
		}
	}
}

type session struct {
	*agents
	conn     *wire.Conn
	sending  sync.Mutex
	keys     atomic.Uint64
	sequence uint64
}

func (s *session) send(m *wire.Message) {
	s.sending.Lock()
	defer s.sending.Unlock()
	_ = s.conn.Send(m, timeout) // Receive fails, too
}

func (s *session) heartbeat() { s.send(&wire.Message{Heartbeat: &wire.Heartbeat{Keys: s.keys.Load()}}) }

func (s *session) answer(m *wire.Message) {
	switch {
	case m.Welcome != nil:
		time.AfterFunc(m.Welcome.Period, s.heartbeat)
	case m.Heartbeat != nil:
		time.AfterFunc(m.Heartbeat.Period, s.heartbeat)
	case m.Swarm != nil:
		s.keys.Store(m.Swarm.GossipVersion)
	case m.Networks != nil && !m.Networks.More:
		s.send(&wire.Message{NetworksApplied: &wire.NetworksApplied{Networks: m.Networks.Version}})
	case m.Assignments != nil:
		s.start(m.Assignments)
	}
}

func (s *session) start(set *wire.Assignments) {
	var statuses []wire.TaskStatus
	for _, i := range set.Items {
		if i.Kind == object.KindTask && i.Data == nil {
			s.removed.Add(1)
		}
		var t object.Task
		if i.Kind != object.KindTask || object.Decode(i.Data, &t) != nil || object.Ended(t.Status.State) {
			continue
		}
		switch status := running(); {
		case object.Ended(t.DesiredState):
			status.State = swarm.TaskStateShutdown
			statuses = append(statuses, wire.TaskStatus{ID: t.ID, Status: status})
		case t.DesiredState == status.State && t.Status.State != status.State:
			statuses = append(statuses, wire.TaskStatus{ID: t.ID, Status: status})
			s.assigned <- time.Now()
		}
	}
	if !set.More {
		s.send(&wire.Message{Acknowledge: &wire.Acknowledge{ResultsIn: set.ResultsIn}})
	}
	if len(statuses) > 0 {
		s.sequence++
		s.send(&wire.Message{Statuses: &wire.Statuses{Sequence: s.sequence, Tasks: statuses}})
	}
}
