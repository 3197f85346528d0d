package membership

import (
	"context"

	"github.com/containerd/errdefs"

	"skep/appliance/membership/managerrole"
	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/store/errkind"
)

// AttachStandalone requests addresses on a network for a standalone container.
func (m *Membership) AttachStandalone(ctx context.Context, req *wire.AttachmentRequest) (*wire.AttachmentReply, error) {
	return callLeader(ctx, m, "/guests/attach", req, func(h *managerrole.Role) (*wire.AttachmentReply, error) {
		return h.Standalone.Attach(ctx, h.NodeID, req)
	})
}

// ListStandalone lists the standalone containers of this node that the leader has.
func (m *Membership) ListStandalone(ctx context.Context) (*wire.AttachmentList, error) {
	return callLeader(ctx, m, "/guests/list", &wire.AttachmentQuery{}, func(h *managerrole.Role) (*wire.AttachmentList, error) {
		return h.Standalone.List(h.NodeID), nil
	})
}

// ReleaseStandalone releases the addresses of standalone containers.
func (m *Membership) ReleaseStandalone(ctx context.Context, req *wire.AttachmentRelease) error {
	_, err := callLeader(ctx, m, "/guests/release", req, func(h *managerrole.Role) (*wire.AttachmentReleased, error) {
		return &wire.AttachmentReleased{}, h.Standalone.Release(ctx, h.NodeID, req)
	})
	return err
}

// callLeader calls the leader, which may be this process. The error is of the kind
// not found while the node is in no swarm.
func callLeader[Req, Resp any](ctx context.Context, m *Membership, path string, req *Req, here func(*managerrole.Role) (*Resp, error)) (*Resp, error) {
	s := m.session.Load()
	switch {
	case s != nil:
	case m.isMember():
		return nil, errkind.Errorf(errdefs.ErrUnavailable, "the node has not reconnected to its swarm yet")
	default:
		return nil, errkind.Errorf(errdefs.ErrNotFound, "This node is not part of a swarm")
	}
	if h := s.leading(); h != nil {
		return here(h)
	}
	var refusal error
	reply, err := onLeader(ctx, s.peers, func(ctx context.Context, to wire.Peer) (*Resp, error) {
		reply, err := control.Call[Req, Resp](ctx, s.dialer, to, path, req)
		if isAnswer(err) {
			refusal, err = err, nil // another manager would not say yes
		}
		return reply, err
	})
	if err != nil {
		return nil, errkind.Errorf(errdefs.ErrUnavailable, "no manager of the swarm responds: %v", err)
	}
	return reply, refusal
}

// isAnswer reports whether an error is a refusal by the leader.
func isAnswer(err error) bool {
	return errdefs.IsNotFound(err) || errdefs.IsInvalidArgument(err) || errdefs.IsPermissionDenied(err) || errdefs.IsResourceExhausted(err)
}

// CallLeader calls a route of [Parts].Routes on the leader. If this node leads, it calls here
// instead. A manager that does not have the route answers with an error of the kind not found.
func CallLeader[Req, Resp any](ctx context.Context, m *Membership, path string, req *Req, here func() (*Resp, error)) (*Resp, error) {
	return callLeader(ctx, m, path, req, func(*managerrole.Role) (*Resp, error) { return here() })
}
