package growthtest

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"golang.org/x/time/rate"

	"skep/appliance/e2e/nodetest"
	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/store/object"
)

const (
	timeout = time.Minute

	// These are the times of a real agent.
	minBackoff, maxBackoff = 100 * time.Millisecond, 8 * time.Second
	sendTimeout, silence   = 5 * time.Second, 20 * time.Second
	answerTimeout          = 6 * time.Second
)

// agents are simulated workers. Each has an address, a certificate and a connection of its own,
// sends heartbeats, acknowledges what it is sent, and reports its tasks in their desired states.
type agents struct {
	sockets sockets
	// attempts limits how often they try to connect, all together.
	attempts *rate.Limiter
	// reportAll: a session begins with the statuses of all tasks, as a second one does.
	reportAll bool
	// ready counts the sessions that have their first assignments.
	ready atomic.Int64
	// removed counts the tasks that they had started, and that were deleted.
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
	b.Cleanup(a.disconnect)
	for i, n := range nodes {
		a.all.Go(func() { a.run(ctx, wire.Peer{Addr: to.Addr.String() + ":2377"}, n, ids[i]) })
	}
}

func (a *agents) disconnect() {
	a.cancel()
	a.all.Wait()
}

func (a *agents) dialer(n *object.Node, id *control.Identity) *control.Dialer {
	return control.NewDialer(control.DialerConfig{
		Identity: func() *control.Identity { return id },
		Logger:   slog.New(slog.DiscardHandler),
		Dial: func(_ context.Context, _, addr string) (net.Conn, error) {
			return a.sockets.dial(netip.MustParseAddr(n.Status.Addr), netip.MustParseAddrPort(addr))
		},
	})
}

// run keeps a session for one node.
func (a *agents) run(ctx context.Context, to wire.Peer, n *object.Node, id *control.Identity) {
	d := a.dialer(n, id)
	defer d.Close()
	defer context.AfterFunc(ctx, d.Close)()
	started := map[string]bool{}
	for backoff := minBackoff; a.attempts.Wait(ctx) == nil; backoff = min(2*backoff, maxBackoff) {
		if stream, err := d.Session(ctx, to); err == nil && a.session(stream, n, started) {
			backoff = minBackoff
		}
		select {
		case <-time.After(backoff/2 + rand.N(backoff/2)):
		case <-ctx.Done():
		}
	}
}

func (a *agents) session(stream net.Conn, n *object.Node, started map[string]bool) (welcomed bool) {
	defer stream.Close()
	s := &session{agents: a, conn: wire.NewConn(stream), started: started}
	s.send(&wire.Message{Hello: &wire.Hello{Protocol: wire.Protocol, Description: n.Description, Instance: n.ID}})
	for wait := sendTimeout; ; wait, welcomed = silence, true {
		m, err := s.conn.Receive(wait)
		if err != nil || m.Error != nil {
			return welcomed
		}
		s.answer(m)
		if m.Assignments != nil && m.Assignments.Complete && !m.Assignments.More {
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
	// started are the tasks that this session or an earlier one has started.
	started map[string]bool
}

func (s *session) send(m *wire.Message) {
	s.sending.Lock()
	defer s.sending.Unlock()
	_ = s.conn.Send(m, sendTimeout) // Receive fails, too
}

func (s *session) heartbeat() {
	_ = s.conn.Expect(answerTimeout) // Receive fails, too
	s.send(&wire.Message{Heartbeat: &wire.Heartbeat{Keys: s.keys.Load()}})
}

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
		s.forget(m.Assignments)
		s.start(m.Assignments)
	}
}

// forget counts the started tasks that a set takes away. A worker's sets fit in one message.
func (s *session) forget(set *wire.Assignments) {
	for id := range s.started {
		i := slices.IndexFunc(set.Items, func(i wire.Item) bool { return i.Key == id })
		if i < 0 && set.Complete || i >= 0 && set.Items[i].Data == nil {
			delete(s.started, id)
			s.removed.Add(1)
		}
	}
}

func (s *session) start(set *wire.Assignments) {
	var statuses []wire.TaskStatus
	for _, i := range set.Items {
		var t object.Task
		if i.Kind != object.KindTask || object.Decode(i.Data, &t) != nil || object.Ended(t.Status.State) {
			continue
		}
		switch status := running(); {
		case object.Ended(t.DesiredState):
			status.State = swarm.TaskStateShutdown
			statuses = append(statuses, wire.TaskStatus{ID: t.ID, Status: status})
		case t.DesiredState == swarm.TaskStateReady && t.Status.State != t.DesiredState:
			status.State = swarm.TaskStateReady // an update stops the old task only then
			statuses = append(statuses, wire.TaskStatus{ID: t.ID, Status: status})
		case t.DesiredState == status.State && t.Status.State != status.State:
			statuses = append(statuses, wire.TaskStatus{ID: t.ID, Status: status})
			if !s.started[t.ID] {
				s.started[t.ID] = true
				s.assigned <- time.Now()
			}
		case set.Complete && s.reportAll:
			statuses = append(statuses, wire.TaskStatus{ID: t.ID, Status: t.Status})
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
