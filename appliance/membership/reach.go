package membership

import (
	"context"
	"net"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/store/errkind"
)

// NodeID returns the node's ID in its swarm, "" if it is in none.
func (m *Membership) NodeID() string {
	if s := m.session.Load(); s != nil {
		return s.node
	}
	return ""
}

// HasSession reports whether the node's agent has a session with the leader. m.session is
// something else: it is set while the node is in a swarm, connected or not.
func (m *Membership) HasSession() bool {
	s := m.session.Load()
	return s != nil && s.agent.Connected()
}

// Dialer returns the dialer for large transfers to and from the managers. It has connections
// of its own, so that a stalled transfer does not delay the agent's heartbeats.
func (m *Membership) Dialer() *control.Dialer { return m.bulk }

// Leader returns the manager to try first; it may redirect. The error is of
// the kind not found while the node is in no swarm.
func (m *Membership) Leader() (wire.Peer, error) {
	s := m.session.Load()
	if s == nil {
		return wire.Peer{}, errkind.Errorf(errdefs.ErrNotFound, "This node is not part of a swarm")
	}
	// A manager knows the leader from Raft. Otherwise, guess among the known managers.
	if h := s.role.Load(); h != nil {
		if leader := h.Member.Leader(); leader != "" {
			return wire.Peer{NodeID: leader, Addr: s.resolve(leader)}, nil
		}
	}
	for _, p := range s.peers.inOrder() {
		return p, nil
	}
	return wire.Peer{}, errkind.Errorf(errdefs.ErrUnavailable, "no manager of the swarm is known")
}

// Leading returns nil while this node leads its swarm, and else [control.NotLeader].
func (m *Membership) Leading() error {
	h, err := m.manager()
	if err != nil {
		return err
	}
	return h.CheckLeading()
}

// IsManager reports whether a node is a manager, according to this node's replica of the
// store. It returns false if this node has no replica.
func (m *Membership) IsManager(node string) bool {
	s, err := m.Replica()
	if err != nil {
		return false
	}
	n, ok := s.Nodes.Get(node)
	return ok && n.ManagerStatus != nil
}

// Expected returns how many nodes should have a session with the leader: those that are not
// down in this node's replica of the store. It returns 0 if this node has no replica.
func (m *Membership) Expected() (n int) {
	s, err := m.Replica()
	if err != nil {
		return 0
	}
	for node := range s.Nodes.All() {
		if node.Status.State != swarm.NodeStateDown {
			n++
		}
	}
	return n
}

// Connect opens a connection from this node, which must be a manager, to [Parts].Serve on
// another node. Only the leader has a session with that node, so other managers connect through
// the leader. The caller closes the connection.
func (m *Membership) Connect(ctx context.Context, node string) (net.Conn, error) {
	s, h, err := m.managerSession()
	if err != nil {
		return nil, err
	}
	if h.Member.Leading() {
		return h.Manager.Dispatcher.Connect(ctx, node)
	}
	return onLeader(ctx, s.peers, func(ctx context.Context, to wire.Peer) (net.Conn, error) {
		return m.bulk.Stream(ctx, to, "/nodes/"+node+"/connect")
	})
}
