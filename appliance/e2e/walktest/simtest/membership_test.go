package simtest

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/agent"
	"skep/appliance/features"
	"skep/appliance/manager"
	"skep/appliance/wire/volumerpc"
	"skep/pki"
	"skep/store"
	"skep/store/errkind"
	"skep/store/ident"
	"skep/store/object"
	"skep/store/storetest"
)

// member is what a disk has of a swarm. The zero member is in none.
type member struct {
	node, leader string
	// state is nil on a worker.
	state *logged
}

// logged is a store that keeps its log, so that an image of the disk can have an older state.
type logged struct {
	*store.Store
	mu  sync.Mutex
	log [][]byte
}

func (l *logged) Propose(ctx context.Context, tx *store.Tx) (uint64, error) {
	if ctx.Err() != nil || tx.Empty() {
		return l.Snapshot().Index, ctx.Err()
	}
	entry, err := tx.Encode(time.Now())
	if err != nil {
		return 0, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.log = append(l.log, entry)
	return uint64(len(l.log)), l.Apply(uint64(len(l.log)), entry)
}

func (m member) clone(t *testing.T) member {
	t.Helper()
	if m.state != nil {
		m.state = &logged{Store: store.New(), log: slices.Clone(m.state.log)}
		for i, entry := range m.state.log {
			_ = m.state.Apply(uint64(i+1), entry) // an entry that was refused is refused again
		}
	}
	return m
}

// duties are the agent of a member, and on a manager the leader's loops.
type duties struct {
	agent   *agent.Agent
	manager *manager.Manager
	end     func()
}

func (m *machine) membership() (is member) {
	m.w.locked(func() { is = m.member })
	return is
}

// enter makes the node a member, and begins its duties.
func (p *process) enter(is member) {
	ctx, cancel := context.WithCancel(p.ctx)
	var work sync.WaitGroup
	d := duties{end: func() {
		cancel()
		work.Wait()
	}}
	run := func(what string, duty func(context.Context) error) {
		work.Go(func() {
			if err := duty(ctx); ctx.Err() == nil {
				p.w.t.Errorf("the %s of %s has ended: %v", what, p.name, err)
			}
		})
	}
	if is.state != nil {
		d.manager = manager.New(manager.Config{
			Store: is.state, NodeID: is.node, Logger: p.logger,
			Loops:    append(p.releases.Work().LeaderLoops, features.Volumes{Nodes: volumerpc.NewClient(p.connect)}.LeaderLoop()),
			RollBack: p.api.RollBackFailedUpdate,
		})
		run("manager", d.manager.Run)
	}
	d.agent = agent.New(agent.Config{
		NodeID: is.node, File: filepath.Join(p.disk, "tasks"), Sealer: unsealed{}, Executor: executor{p}, Logger: p.logger,
		Dial: func(ctx context.Context) (net.Conn, error) {
			return p.dial(ctx, is.leader, func(leader *process, conn net.Conn) { leader.serveSession(conn, is.node) })
		},
	})
	p.w.locked(func() {
		p.member = is
		p.duties = d
	})
	run("agent", d.agent.Run)
}

func (p *process) onDuty() (d duties) {
	p.w.locked(func() { d = p.duties })
	return d
}

func (p *process) serveSession(conn net.Conn, node string) {
	defer conn.Close()
	if d := p.onDuty(); d.manager != nil {
		_ = d.manager.Dispatcher.Serve(p.ctx, conn, pki.Node{ID: node, Role: pki.Worker, Generation: 1}) // the agent dials again
	}
}

// resign ends the duties, if there are any.
func (p *process) resign() {
	if d := p.onDuty(); d.end != nil {
		d.end()
	}
	p.w.locked(func() { p.duties = duties{} })
}

func newNode(role swarm.NodeRole) *object.Node {
	n := &object.Node{CertRole: role}
	n.ID = ident.NewID()
	n.Spec = swarm.NodeSpec{Role: role, Availability: swarm.NodeAvailabilityActive}
	n.Status.State = swarm.NodeStateUnknown
	n.Description.Engine.Labels = object.WithFormat(nil)
	return n
}

var errMember = errkind.Errorf(errdefs.ErrUnavailable, "This node is already part of a swarm.")

// Init implements swarmapi.Swarm. A forced new cluster of one manager is a new term.
func (p *process) Init(ctx context.Context, req swarm.InitRequest) (string, error) {
	is := p.membership()
	if is.state != nil && req.ForceNewCluster {
		p.resign()
		p.enter(is)
		return is.node, nil
	}
	if is.node != "" {
		return "", errMember
	}
	n := newNode(swarm.NodeRoleManager)
	n.ManagerStatus = &swarm.ManagerStatus{Leader: true, Reachability: swarm.ReachabilityReachable, Addr: p.name + ":2377"}
	c := &object.Cluster{ID: ident.NewID(), Spec: req.Spec, SubnetSize: 24, JoinTokens: swarm.JoinTokens{Worker: n.ID, Manager: n.ID}}
	c.Spec.Name = "default"
	state := &logged{Store: store.New()}
	tx := store.Begin(state.Snapshot())
	tx.Create(c)
	tx.Create(n)
	tx.Create(storetest.Ingress())
	if _, err := state.Propose(ctx, tx); err != nil {
		return "", err
	}
	p.enter(member{node: n.ID, leader: n.ID, state: state})
	return n.ID, nil
}

// Join implements swarmapi.Swarm. The token is the ID of the manager.
func (p *process) Join(ctx context.Context, req swarm.JoinRequest) error {
	if p.membership().node != "" {
		return errMember
	}
	state, err := p.stateAt(req.JoinToken)
	if err != nil {
		return err
	}
	n := newNode(swarm.NodeRoleWorker)
	tx := store.Begin(state.Snapshot())
	tx.Create(n)
	if _, err = state.Propose(ctx, tx); err == nil {
		p.enter(member{node: n.ID, leader: req.JoinToken})
	}
	return err
}

// stateAt returns the store of a manager that this machine reaches.
func (m *machine) stateAt(leader string) (*logged, error) {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	for _, at := range m.w.machines {
		if at.process != nil && at.member.state != nil && at.member.node == leader && m.reachesLocked(at) {
			return at.member.state, nil
		}
	}
	return nil, errors.New("no manager answers")
}

// Leave implements swarmapi.Swarm.
func (p *process) Leave(ctx context.Context, _ bool) error {
	d := p.onDuty()
	if d.agent == nil {
		return errkind.Errorf(errdefs.ErrUnavailable, "This node is not part of a swarm")
	}
	farewell, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	d.agent.Leave(farewell)
	p.resign()
	p.w.locked(func() { p.member = member{} })
	return errors.Join(executor{p}.Retain(ctx, nil), os.RemoveAll(filepath.Join(p.disk, "tasks")))
}

func (p *process) Info(context.Context) swarm.Info {
	is := p.membership()
	if is.node == "" {
		return swarm.Info{LocalNodeState: swarm.LocalNodeStateInactive}
	}
	return swarm.Info{NodeID: is.node, NodeAddr: p.name, LocalNodeState: swarm.LocalNodeStateActive, ControlAvailable: is.state != nil}
}

func (p *process) Store(context.Context) (store.Proposer, error) {
	if state := p.membership().state; state != nil {
		return state, nil
	}
	return nil, errkind.Errorf(errdefs.ErrUnavailable, "This node is not a swarm manager.")
}

func (p *process) Replica() (*store.Snapshot, error) {
	s, err := p.Store(p.ctx)
	if err != nil {
		return nil, err
	}
	return s.Snapshot(), nil
}

func (*process) ReachCA(context.Context, swarm.CAConfig, []byte, []byte, string, bool) error {
	return nil
}

func (*process) AuthorityProblem() string { return "" }

// unsealed is a sealer that hides nothing.
type unsealed struct{}

func (unsealed) Seal(_ string, plain []byte) []byte           { return plain }
func (unsealed) Open(_ string, sealed []byte) ([]byte, error) { return sealed, nil }
