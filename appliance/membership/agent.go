package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/agent"
	"skep/appliance/membership/managerrole"
	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/pki"
	"skep/pki/identity"
	"skep/store/object"
	"skep/store/pace"
	"skep/store/tunnel"
)

// newAgent makes the node's agent.
func (s *clusterSession) newAgent() *agent.Agent {
	c := agent.Config{
		NodeID:         s.node,
		File:           s.cfg.path("tasks"),
		NetworksFile:   s.cfg.path("networks"),
		Sealer:         s.cfg.Keys.Keyring(),
		Executor:       keyReporter{s.parts.Executor, s.cfg.Keys},
		Dial:           s.dial,
		Swarm:          s.takeSwarm,
		Nodes:          s.takeNodes,
		DataPlane:      s.parts.DataPlane,
		Replica:        s.asReplica,
		DataPath:       s.addressing.dataPath,
		TunnelKey:      s.parts.TunnelKey,
		Refused:        func(_ context.Context, err error) { s.refused(err) },
		ImageInventory: s.parts.SendImages,
		Logger:         s.cfg.Logger.With("part", "agent"),
	}
	if s.parts.Serve != nil {
		c.OpenStream = s.serveStream
	}
	return agent.New(c)
}

// dial connects the agent to the leader, which may be this process.
func (s *clusterSession) dial(ctx context.Context) (net.Conn, error) {
	conn, leader, err := s.dialLeader(ctx)
	if err != nil {
		s.refused(err)
		if control.Rejected(err) {
			s.credentials.requestRenewal() // which enrols the node again, if it can
		}
		return nil, err
	}
	s.link.set(conn, leader)
	if err := s.refuseOldLeader(leader); err != nil {
		return nil, err
	}
	return conn, nil
}

// CheckVersionOf is called when [Parts.VersionOf] knows another version of a node. It does not block.
func (m *Membership) CheckVersionOf(node string) {
	if s := m.session.Load(); s != nil {
		_ = s.refuseOldLeader(node) // the node's status has the reason
	}
}

// refuseOldLeader ends the session with a manager whose version is too old, and returns why. The session protocol does
// not tell a manager's version, so the node learns it from gossip, soon after its first session has brought the keys.
func (s *clusterSession) refuseOldLeader(manager string) error {
	if s.parts.VersionOf == nil {
		return nil
	}
	err := object.CheckVersion("the swarm's leader", s.parts.VersionOf(manager))
	if err != nil && s.link.end(manager) {
		s.problem.set(err)
	}
	return err
}

func (s *clusterSession) dialLeader(ctx context.Context) (conn net.Conn, leader string, err error) {
	// The leader contacts a new replica only after the agent has registered it.
	if h := s.role.Load(); h != nil && !h.IsNew() {
		if h.AwaitLeader(ctx) == s.node {
			conn, err = h.Manager.Dispatcher.Dial(ctx, s.node)
			return conn, s.node, err
		}
	}
	s.peers.loseLeader() // the last session ended, or there would be no new one
	conn, err = onLeader(ctx, s.peers, func(ctx context.Context, to wire.Peer) (net.Conn, error) {
		leader = to.NodeID
		return s.dialer.Session(ctx, to)
	})
	return conn, leader, err
}

// followLeader ends a manager's session as soon as Raft has elected another leader. The agent would
// notice a leader that has lost power only after up to two heartbeat periods.
func (s *clusterSession) followLeader(ctx context.Context, h *managerrole.Role) {
	for changed := h.Member.LeaderChanged(); ; {
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
		changed = h.Member.LeaderChanged()
		s.link.follow(h.Member.Leader)
	}
}

// denials is the number of refusals in a row after which the node reports them: a manager
// that has just started may not know the node yet.
const denials = 5

// refused notes why a manager refused this node.
func (s *clusterSession) refused(err error) {
	if !errdefs.IsPermissionDenied(err) {
		return
	}
	final := errors.Is(err, wire.ErrRemoved) || errors.Is(err, wire.ErrSuperseded)
	if s.denied.Add(1) >= denials || final {
		s.problem.set(err)
	}
	if errors.Is(err, wire.ErrRemoved) {
		s.removeOnce.Do(func() { close(s.removed) })
	}
}

// takeSwarm applies what the leader sends about the swarm.
func (s *clusterSession) takeSwarm(_ context.Context, received wire.Swarm) error {
	s.denied.Store(0)
	s.credentials.refusal.set(nil)
	if old, _ := s.problem.get(); old != nil && !errors.Is(old, wire.ErrSuperseded) {
		s.problem.set(nil)
	}
	changed := len(received.Managers) > 0 && s.peers.set(received.Managers)
	st := s.cfg.Keys.State()
	hasNewRoots := len(received.Roots) > 0 && !slices.Equal(received.Roots, st.Roots)
	if changed || received.Epoch > st.Epoch || hasNewRoots {
		if err := s.saveSwarm(received); err != nil {
			// The leader does not repeat this message. A renewal is retried until the disk has space, and stores the roots.
			if hasNewRoots || s.mustRenew(received) {
				s.credentials.requestRenewal()
			}
			return err
		}
	}
	pace.Signal(s.survey.news)
	if s.mustRenew(received) {
		s.credentials.requestRenewal()
	}
	if len(received.GossipKeys) > 0 && (received.GossipVersion != s.gossip.Version || len(s.gossip.Keys) == 0) {
		s.gossip.Version, s.gossip.Keys = received.GossipVersion, received.GossipKeys
		s.updateGossip()
	}
	if !s.credentials.isManager() {
		s.markAccepted()
	}
	return nil
}

// takeNodes passes the addresses of the swarm's nodes to the gossip.
func (s *clusterSession) takeNodes(all []wire.Peer) {
	s.gossip.Nodes = all
	s.updateGossip()
}

func (s *clusterSession) updateGossip() {
	if s.parts.Gossip != nil {
		s.parts.Gossip(s.gossip)
	}
}

// saveSwarm stores what the node needs to find its swarm after a restart.
func (s *clusterSession) saveSwarm(received wire.Swarm) error {
	err := s.cfg.Keys.Update(func(st *identity.State) error {
		if len(received.Managers) > 0 {
			st.Peers = s.peers.stored()
		}
		// A manager of an earlier epoch is not part of this one.
		if st.RaftID == "" {
			st.Epoch = max(st.Epoch, received.Epoch)
		}
		if len(received.Roots) > 0 {
			if _, err := pki.ParseChain(received.Roots); err != nil {
				return fmt.Errorf("root CA certificates from the manager: %w", err)
			}
			st.Roots = received.Roots
		}
		return nil
	})
	if err != nil {
		return err
	}
	return s.credentials.adopt()
}

// mustRenew reports whether the leader wants the node to have another certificate.
func (s *clusterSession) mustRenew(received wire.Swarm) bool {
	n, err := s.credentials.subject()
	// A manager that has missed a rotation and then leads is refused by nobody, and so has to notice that itself.
	if err != nil || s.credentials.isOfFormerRoot() {
		return true
	}
	return n.Generation < received.Renew || (received.Role != "" && (n.Role == pki.Manager) != (received.Role == swarm.NodeRoleManager))
}

// serveStream opens the stream that a manager requested, and serves it.
func (s *clusterSession) serveStream(ctx context.Context, stream string) {
	conn, err := s.openStream(ctx, stream)
	if err == nil {
		err = s.parts.Serve(ctx, conn)
	}
	if err != nil && ctx.Err() == nil {
		s.cfg.Logger.DebugContext(ctx, "could not handle a manager's request", "stream", stream, "err", err)
	}
}

func (s *clusterSession) openStream(ctx context.Context, stream string) (net.Conn, error) {
	h := s.leading()
	if h == nil {
		return onLeader(ctx, s.peers, func(ctx context.Context, to wire.Peer) (net.Conn, error) {
			return s.bulk.Stream(ctx, to, "/streams/"+stream)
		})
	}
	here, there := net.Pipe()
	go func() { // ends with the stream
		if err := h.Manager.Dispatcher.Attach(ctx, s.node, stream, there); err != nil {
			_ = there.Close()
		}
	}()
	return here, nil
}

// asReplica returns the node's replica as the managers know it, nil if it has none.
func (s *clusterSession) asReplica() *wire.Replica {
	h := s.role.Load()
	if h == nil {
		return nil
	}
	return &wire.Replica{RaftID: h.RaftID, Addr: h.Advertise}
}

// TunnelKey returns the node's private key for WireGuard.
func (m *Membership) TunnelKey() [32]byte { return tunnel.PrivateKey(m.cfg.Keys.State().Key) }
