package membership

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"

	"skep/appliance/agent"
	"skep/appliance/manager/ca"
	"skep/appliance/membership/managerrole"
	"skep/appliance/wire/control"
	"skep/pki"
	"skep/store/errkind"
)

var (
	// errLeft ends a cluster session because the node leaves its swarm.
	errLeft = errors.New("left the swarm")
	// errCutShort is the result of leaving or of a recovery if the cluster session has ended for another reason first.
	errCutShort = errkind.Errorf(errdefs.ErrUnavailable, "the node is stopping or reconnecting, and has not carried out the request: try again")
	// errForced ends a cluster session because the swarm is to be founded anew from what
	// this node has of it.
	errForced = errors.New("the swarm is being recovered with --force-new-cluster")
	// errRemoved ends a cluster session because the node was removed from its swarm.
	errRemoved = errors.New("removed from the swarm")
)

// clusterSession is the node's time in one swarm: from the start of the process, or from the
// joining, until the process ends or the node leaves.
type clusterSession struct {
	cfg          Config
	parts        Parts
	addressing   *addressing
	replicas     *managerrole.RaftDir
	dialer, bulk *control.Dialer
	settle       func() // closes [Membership.Settled]

	cluster, node string
	began         time.Time
	credentials   *credentials
	peers         *peers
	agent         *agent.Agent
	link          agentLink
	reports       *reports
	survey        *survey
	// role is the manager's part, while the node is one.
	role atomic.Pointer[managerrole.Role]
	// denied counts refusals since a manager last accepted the session.
	denied atomic.Int32
	// problem is why the swarm does not accept the node, nil if nothing is known.
	problem watched[error]
	// unfit is why the manager role does not begin.
	unfit watched[error]
	// recovery is the result of [Membership.Recovery].
	recovery watched[*Recovery]

	// accepted closes when a manager, or this node's own store, has the node as a member.
	accepted   chan struct{}
	acceptOnce sync.Once

	gossip Gossip // owned by the agent's callbacks

	// removed closes when the swarm says that it removed the node: then nothing of
	// it runs here, and the cluster session waits for its end.
	removed    chan struct{}
	removeOnce sync.Once

	// end ends the cluster session for a reason: at most one is needed. ended closes when
	// it has ended, and left is then what leaving came to.
	end   chan error
	ended chan struct{}
	left  error
}

// finish ends the cluster session for a reason, unless it ends already.
func (s *clusterSession) finish(why error) {
	select {
	case s.end <- why:
	default:
	}
}

// participate runs cluster sessions. It returns errLeft when the node left its swarm, nil
// when ctx ended, and else why it cannot go on. pending is answered when a manager has
// accepted the node.
func (m *Membership) participate(ctx context.Context, pending *call) error {
	for {
		err := m.participateOnce(ctx, pending)
		if !errors.Is(err, errForced) && !errors.Is(err, errMoved) {
			return err
		}
		pending = nil
	}
}

func (m *Membership) participateOnce(ctx context.Context, pending *call) error {
	s, err := m.newClusterSession()
	if err != nil {
		return err
	}
	m.session.Store(s)
	defer func() {
		if s.isAccepted() {
			m.unfinished.Store(nil)
		}
		m.session.Store(nil)
		if m.parts.Gossip != nil {
			m.parts.Gossip(Gossip{})
		}
		close(s.ended)
	}()
	err = s.run(ctx, pending)
	if errors.Is(err, errRemoved) && ctx.Err() == nil {
		// Nothing of the swarm may run on here. The rest waits for the operator.
		s.gossip.Node = ""
		s.updateGossip()
		if err := m.parts.Executor.Retain(ctx, nil); err != nil {
			m.cfg.Logger.ErrorContext(ctx, "could not remove the tasks of a swarm that the node was removed from", "err", err)
		}
		m.noNetworks()
		select {
		case err = <-s.end:
		case <-ctx.Done():
		}
	}
	s.left = errCutShort
	switch {
	case ctx.Err() != nil:
		return nil
	case errors.Is(err, errLeft):
		s.left = m.leave(ctx)
		return errLeft
	case errors.Is(err, errForced):
		if s.left = m.replicas.Recover(ctx, forcedAddresses(err)); s.left != nil {
			m.cfg.Logger.ErrorContext(ctx, "could not recover the swarm with --force-new-cluster", "err", s.left)
		}
		return errForced
	}
	return err
}

// run runs the cluster session until ctx ends, or returns the reason for which it ended.
func (s *clusterSession) run(ctx context.Context, pending *call) error {
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.agent.Run(gctx) })
	g.Go(func() error { return s.runManagerRole(gctx) })
	g.Go(func() error { return s.credentials.renew(gctx) })
	g.Go(func() error { return s.addressing.followAddress(gctx) })
	g.Go(func() error { s.survey.followAnnouncements(gctx); return nil })
	g.Go(func() error { s.survey.watchOtherSwarms(gctx); return nil })
	g.Go(func() error { s.survey.run(gctx); return nil })
	g.Go(func() error { s.watchRecovery(gctx); return nil })
	g.Go(func() error { return s.awaitAcceptance(gctx, pending) })
	g.Go(func() error {
		select {
		case err := <-s.end:
			return err
		case <-s.removed:
			return errRemoved
		case <-gctx.Done():
			return nil
		}
	})
	return g.Wait()
}

func (m *Membership) newClusterSession() (*clusterSession, error) {
	st := m.cfg.Keys.State()
	s := &clusterSession{
		cfg: m.cfg, parts: m.parts, addressing: m.addressing, replicas: m.replicas, dialer: m.dialer, bulk: m.bulk, settle: m.settle,
		cluster: st.ClusterID, node: st.NodeID, began: time.Now(),
		peers:    newPeers(st.Peers),
		accepted: make(chan struct{}),
		gossip:   Gossip{Cluster: st.ClusterID, Node: st.NodeID},
		end:      make(chan error, 1),
		ended:    make(chan struct{}),
		removed:  make(chan struct{}),
	}
	s.agent = s.newAgent()
	s.credentials = &credentials{
		keys: m.cfg.Keys, peers: s.peers, dialer: m.dialer, agent: s.agent, link: &s.link, leading: s.leading, logger: m.cfg.Logger,
		recognise: s.recognise, renewal: make(chan struct{}, 1), adopting: make(chan struct{}, 1),
	}
	s.reports = &reports{
		node: s.node, began: s.began, hosts: m.cfg.Hosts, routed: m.cfg.Routed,
		addressing: m.addressing, credentials: s.credentials, peers: s.peers, manager: s.manager, resolve: s.resolve,
	}
	s.survey = &survey{
		node: s.node, keys: m.cfg.Keys, addressing: m.addressing, credentials: s.credentials, reports: s.reports, peers: s.peers,
		dialer: m.dialer, agent: s.agent, link: &s.link, rerouted: m.parts.Rerouted, logger: m.cfg.Logger,
		given: m.joinedAt, news: make(chan struct{}, 1),
	}
	return s, s.credentials.adopt()
}

// resolve returns a manager's address.
func (s *clusterSession) resolve(node string) string {
	if h := s.role.Load(); h != nil {
		if n, ok := h.Member.Snapshot().Nodes.Get(node); ok && n.ManagerStatus != nil && n.ManagerStatus.Addr != "" {
			return n.ManagerStatus.Addr
		}
	}
	return s.peers.addr(node)
}

// recognise is [control.Identity.Recognise].
func (s *clusterSession) recognise(chain []*x509.Certificate) (pki.Node, bool) {
	h := s.role.Load()
	if h == nil {
		return pki.Node{}, false
	}
	state, err := h.Member.Logged()
	if err != nil {
		return pki.Node{}, false // the replica is starting or stopping, and Raft connects again
	}
	return ca.RecogniseManager(state, chain, time.Now())
}

// markAccepted notes that the swarm has accepted the node.
func (s *clusterSession) markAccepted() { s.acceptOnce.Do(func() { close(s.accepted) }) }

func (s *clusterSession) isAccepted() bool {
	select {
	case <-s.accepted:
		return true
	default:
		return false
	}
}

// awaitAcceptance answers the pending request once the swarm has accepted the node. A
// worker that starts again is settled at once: it works with or without a manager.
func (s *clusterSession) awaitAcceptance(ctx context.Context, pending *call) error {
	if pending == nil && !s.credentials.isManager() {
		s.settle()
	}
	select {
	case <-s.accepted:
		if pending != nil {
			pending.answer(nil)
		}
		s.settle()
	case <-ctx.Done():
		if pending != nil {
			pending.answer(context.Cause(ctx))
		}
	}
	return nil
}

// trouble is why the node is not what it should be, if it is known.
func (s *clusterSession) trouble() error {
	if err, _ := s.problem.get(); err != nil {
		return err
	}
	if err, _ := s.credentials.refusal.get(); err != nil {
		return err
	}
	if h := s.role.Load(); h != nil && h.Member.Stalled() {
		return fmt.Errorf("the disk with %s does not respond: this manager rejoins the others as soon as it does", s.cfg.Dir)
	}
	err, _ := s.unfit.get()
	return err
}

// Suspect notes that gossip suspects a node to be dead, or no longer does. It has an effect
// while this node leads or has no session.
func (m *Membership) Suspect(node string, dead bool) {
	s := m.session.Load()
	if s == nil {
		return
	}
	if h := s.role.Load(); h != nil {
		h.Manager.Suspect(node, dead)
	}
	if !dead && s.peers.addr(node) != "" {
		s.agent.ReconnectNow()
	}
}

// leading returns the manager role while this node leads, else nil.
func (s *clusterSession) leading() *managerrole.Role {
	if h := s.role.Load(); h != nil && h.Member.Leading() {
		return h
	}
	return nil
}
