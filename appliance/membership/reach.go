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

// HasSession reports whether the node's agent has a session with the leader.
func (m *Membership) HasSession() bool {
	s := m.session.Load()
	return s != nil && s.agent.Connected()
}

// Dialer connects to the managers of the node's swarm, beside the session.
func (m *Membership) Dialer() *control.Dialer { return m.bulk }

// Leader returns the manager to try first; it may redirect. The error is of
// the kind not found while the node is in no swarm.
func (m *Membership) Leader() (wire.Peer, error) {
	s := m.session.Load()
	if s == nil {
		return wire.Peer{}, errkind.Errorf(errdefs.ErrNotFound, "This node is not part of a swarm")
	}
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

// IsManager reports whether a node is a manager, by this node's replica.
func (m *Membership) IsManager(node string) bool {
	s, err := m.Replica()
	if err != nil {
		return false
	}
	n, ok := s.Nodes.Get(node)
	return ok && n.ManagerStatus != nil
}

// Expected counts the nodes that are not down, by this node's replica.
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

// Connect connects a manager to what another node serves to managers ([Parts].Serve). The
// caller closes the connection.
func (m *Membership) Connect(ctx context.Context, node string) (net.Conn, error) {
	s, h, err := m.managerSession()
	if err != nil {
		return nil, err
	}
	if h.Member.Leading() {
		return h.Manager.Connect(ctx, node)
	}
	return onLeader(ctx, s.peers, func(ctx context.Context, to wire.Peer) (net.Conn, error) {
		return m.bulk.Stream(ctx, to, "/nodes/"+node+"/connect")
	})
}
