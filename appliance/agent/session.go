package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"skep/appliance/wire"
	"skep/store/object"
	"skep/store/pace"
)

const (
	sendTimeout = 5 * time.Second
	minBackoff  = 100 * time.Millisecond
	maxBackoff  = 8 * time.Second
	// describeInterval is the time between two descriptions of the node.
	describeInterval = 20 * time.Second
)

// connect keeps a session with the leading manager until ctx ends.
func (a *Agent) connect(ctx context.Context, g *errgroup.Group) error {
	backoff := pace.Backoff{First: minBackoff, Max: maxBackoff}
	for {
		welcomed, err := a.runSession(ctx, g)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if welcomed {
			backoff.Reset()
			select {
			case <-a.reconnectNow: // older than this session
			default:
			}
		}
		a.logEnd(ctx, err)
		if a.cfg.Refused != nil && errdefs.IsPermissionDenied(err) {
			a.cfg.Refused(ctx, err)
		}
		pause := backoff.Next()
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-a.reconnectNow:
			backoff.Reset()
			backoff.Next() // the attempt that follows at once counts as the first
		case <-time.After(pause/2 + rand.N(pause/2)):
		}
	}
}

// logEnd logs why a session ended. Only an unusual reason is a warning, and only when it
// differs from the last one, because it may recur for ever.
func (a *Agent) logEnd(ctx context.Context, err error) {
	level := slog.LevelDebug
	_, network := errors.AsType[net.Error](err)
	if usual := network || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.ErrClosedPipe) ||
		errors.Is(err, errLeft) || errdefs.IsUnavailable(err) || errdefs.IsPermissionDenied(err); !usual && err.Error() != a.lastEnd {
		level, a.lastEnd = slog.LevelWarn, err.Error()
	}
	a.cfg.Logger.Log(ctx, level, "session ended", "err", err)
}

// session is one connection to a manager.
type session struct {
	agent       *Agent
	conn        *wire.Conn
	period      chan time.Duration // size 1: the heartbeat period that the manager wants
	acknowledge chan string        // size 1: the version of the stored assignments

	// Owned by receive.
	timeout     time.Duration     // how long the manager may be silent
	lastIgnored string            // the last logged reason why a part of a message was ignored
	version     string            // of the assignments
	pending     *wire.Assignments // the incomplete set
	view        *wire.View

	// Owned by send.
	sequence             uint64
	inFlight             map[string]object.TaskReport // statuses that were sent and not acknowledged
	acknowledgedStatuses chan uint64                  // size 1: the last sequence that was acknowledged

	received  chan struct{}             // closed when receive has returned
	swarm     chan *wire.Swarm          // size 1: the last one, for deliver
	nodes     chan []wire.Peer          // size 1: the same of the nodes
	nodeAddrs map[string]string         // owned by receive: by node ID
	inventory chan *wire.ImageInventory // to be sent
}

// runSession connects to the leading manager and runs a session until it ends. welcomed
// reports whether the manager accepted it.
func (a *Agent) runSession(ctx context.Context, tasks *errgroup.Group) (welcomed bool, err error) {
	desc, err := a.describe(ctx)
	if err != nil {
		return false, err
	}
	conn, err := a.dial(ctx)
	if err != nil {
		return false, fmt.Errorf("connect to manager: %w", err)
	}
	defer conn.Close()
	s := &session{
		agent:                a,
		conn:                 wire.NewConn(conn),
		period:               make(chan time.Duration, 1),
		acknowledge:          make(chan string, 1),
		acknowledgedStatuses: make(chan uint64, 1),
		received:             make(chan struct{}),
		swarm:                make(chan *wire.Swarm, 1),
		nodes:                make(chan []wire.Peer, 1),
		nodeAddrs:            map[string]string{},
		inventory:            make(chan *wire.ImageInventory),
		view:                 a.newView(),
	}
	described := a.describeMessage(ctx, desc)
	if err = s.hello(described); err != nil {
		return false, err
	}
	a.sessions.Add(1)
	a.connected.Store(true)
	defer a.connected.Store(false)
	defer func() { a.lost.Store(new(time.Now())) }()
	a.resendStatuses()
	g, sctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		defer close(s.received)
		return s.receive(ctx, tasks)
	})
	g.Go(func() error {
		// Closing ends receive.
		defer conn.Close()
		return s.send(sctx, described)
	})
	g.Go(func() error { return s.deliver(sctx) })
	g.Go(func() error { return s.sendInventory(sctx) })
	return true, g.Wait()
}

// hello introduces the node and waits for the manager's welcome.
func (s *session) hello(d wire.Describe) error {
	hello := &wire.Hello{
		Protocol: wire.Protocol, Description: d.Description, Replica: d.Replica,
		DataPath: d.DataPath, Boot: d.Boot, Instance: s.agent.instance,
	}
	if err := s.conn.Send(&wire.Message{Hello: hello}, sendTimeout); err != nil {
		return err
	}
	m, err := s.conn.Receive(sendTimeout)
	switch {
	case err != nil:
		return err
	case m.Error != nil:
		return m.Error.Err()
	case m.Welcome == nil:
		return errors.New("the manager did not start the session with a welcome message")
	}
	s.timeout = receiveTimeout(m.Welcome.Period)
	s.period <- m.Welcome.Period
	return nil
}

// receiveTimeout returns how long the manager may be silent. It answers one heartbeat per
// period.
func receiveTimeout(period time.Duration) time.Duration {
	return max(20*time.Second, 3*heartbeatInterval(period))
}

// answerTimeout returns how long the manager may be silent after a heartbeat. A lost leader is
// noticed well within the six periods that the next one waits for the node.
func answerTimeout(interval time.Duration) time.Duration {
	return min(interval, sendTimeout) + time.Second
}

// heartbeatInterval limits the period that the manager asks for.
func heartbeatInterval(period time.Duration) time.Duration {
	return min(max(period, time.Second), 2*time.Minute)
}

// describe returns the node's current description, and keeps the parts that templates
// use.
func (a *Agent) describe(ctx context.Context) (swarm.NodeDescription, error) {
	d, err := a.cfg.Executor.Describe(ctx)
	if err != nil {
		return d, fmt.Errorf("describe node: %w", err)
	}
	d, fitErr := wire.FitDescription(d)
	a.mu.Lock()
	defer a.mu.Unlock()
	if fitErr != nil && !a.truncated {
		a.cfg.Logger.WarnContext(ctx, "shortened the node's description for the managers", "err", fitErr)
	}
	a.truncated = fitErr != nil
	a.node.Hostname, a.node.Platform = d.Hostname, d.Platform
	return d, nil
}

// resendStatuses queues the statuses of all tasks for a new session.
func (a *Agent) resendStatuses() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, w := range a.workers {
		if s := w.current(); object.Rank(s.State) > object.Rank(swarm.TaskStateAssigned) {
			a.unsent[id] = s
		}
	}
	pace.Signal(a.unsentChanged)
}

// receive handles the manager's messages until the session ends.
func (s *session) receive(ctx context.Context, tasks *errgroup.Group) error {
	for {
		m, err := s.conn.Receive(s.timeout)
		if err != nil {
			return err
		}
		s.logIgnored(ctx, m.Prune())
		switch {
		case m.Swarm != nil:
			s.agent.setPort(m.Swarm.DataPathPort)
			replace(s.swarm, m.Swarm)
		case m.Nodes != nil:
			s.receiveNodes(m.Nodes)
		case m.Networks != nil:
			if err := s.receiveNetworks(ctx, m.Networks); err != nil {
				return err
			}
		case m.Drained != nil:
			s.agent.setDrained(m.Drained.Tasks)
		case m.IPsecKeys != nil:
			if s.agent.cfg.DataPlane != nil {
				s.agent.cfg.DataPlane.SetIPsecKeys(m.IPsecKeys)
			}
		case m.OpenStream != nil:
			s.agent.openStream(ctx, m.OpenStream.Stream, tasks)
		case m.Error != nil:
			return m.Error.Err()
		case m.Heartbeat != nil:
			replace(s.period, m.Heartbeat.Period)
			s.timeout = receiveTimeout(m.Heartbeat.Period)
		case m.Acknowledge != nil:
			replace(s.acknowledgedStatuses, m.Acknowledge.Statuses)
		case m.Assignments != nil:
			if err := s.receiveAssignments(ctx, m.Assignments, tasks); err != nil {
				return err
			}
		default:
			s.logIgnored(ctx, errors.New("unexpected message"))
		}
	}
}

// replace puts v into a channel of size 1, in place of an older value. Only one goroutine may send.
func replace[T any](c chan T, v T) {
	select {
	case <-c:
	default:
	}
	c <- v
}

// logIgnored logs why a part of a message was ignored: once, because the manager may
// repeat it.
func (s *session) logIgnored(ctx context.Context, err error) {
	if err != nil && err.Error() != s.lastIgnored {
		s.lastIgnored = err.Error()
		s.agent.cfg.Logger.ErrorContext(ctx, "ignored a part of the manager's message", "err", err)
	}
}

// send sends the node's messages until the session ends.
func (s *session) send(ctx context.Context, sent wire.Describe) error {
	beat := time.NewTimer(time.Hour)
	defer beat.Stop()
	redescribe := time.NewTicker(describeInterval)
	defer redescribe.Stop()
	var interval time.Duration
	for {
		var m wire.Message
		select {
		case <-ctx.Done():
			return ctx.Err()
		case p := <-s.period:
			interval = heartbeatInterval(p)
			beat.Reset(interval)
			continue
		case <-beat.C:
			if err := s.conn.Expect(answerTimeout(interval)); err != nil {
				return err
			}
			m.Heartbeat = &wire.Heartbeat{Keys: s.agent.keys.Load()}
		case version := <-s.acknowledge:
			m.Acknowledge = &wire.Acknowledge{ResultsIn: version}
		case seq := <-s.acknowledgedStatuses:
			s.acknowledged(seq)
			m.Statuses = s.nextStatuses()
		case <-s.agent.unsentChanged:
			m.Statuses = s.nextStatuses()
		case m.ImageInventory = <-s.inventory:
		case <-s.agent.networks.appliedChanged:
			m.NetworksApplied = s.agent.takeApplied()
		case <-redescribe.C:
			m.Describe = s.agent.describeIfChanged(ctx, &sent)
		case <-s.agent.refresh:
			m.Describe = s.agent.describeIfChanged(ctx, &sent)
		case informed := <-s.agent.leaving:
			return s.leave(ctx, informed)
		}
		if m == (wire.Message{}) {
			continue
		}
		if err := s.conn.Send(&m, sendTimeout); err != nil {
			return err
		}
	}
}

// leave informs the manager that the node leaves, and waits for it to end the session.
func (s *session) leave(ctx context.Context, informed chan<- struct{}) error {
	defer close(informed)
	if err := s.conn.Send(&wire.Message{Leave: &wire.Leave{}}, sendTimeout); err != nil {
		return err
	}
	select {
	case <-s.received:
	case <-time.After(sendTimeout):
	case <-ctx.Done():
	}
	return errLeft
}

// errLeft is the end of a session because the node leaves its swarm.
var errLeft = errors.New("the node is leaving the swarm")
