package managerrole

import (
	"context"
	"errors"
	"net"
	"net/http"

	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/pki"
	"skep/store/replica"
)

// Requests between managers; replica.Answer is the reply to both.
type (
	// proposal is a change that a follower forwards to the leader.
	proposal struct{ Command []byte }
	// indexRequest requests an index that covers everything acknowledged so far.
	indexRequest struct{}
)

// routes returns the routes of the control port. On a follower, those of the leader answer
// with the leader's address.
func (h *Role) routes() []control.Route {
	anonymous, nodes, managers := []control.Class{control.Anonymous}, []control.Class{control.Worker, control.Manager}, []control.Class{control.Manager}
	return append([]control.Route{
		{For: anonymous, Pattern: "POST /join", Handler: leaderOnly(h, func(ctx context.Context, _ pki.Node, req *wire.JoinRequest) (*wire.JoinReply, error) {
			return h.CA.Join(ctx, control.Source(ctx), req)
		})},
		{For: anonymous, Pattern: "POST /reenrol", Handler: leaderOnly(h, func(ctx context.Context, _ pki.Node, req *wire.ReenrolRequest) (*wire.JoinReply, error) {
			return h.CA.Reenrol(ctx, control.Source(ctx), req)
		})},
		{For: nodes, Pattern: "POST /renew", Handler: leaderOnly(h, func(ctx context.Context, from pki.Node, req *wire.RenewRequest) (*wire.RenewReply, error) {
			return h.CA.Renew(ctx, from, req)
		})},
		{For: nodes, Pattern: "POST /guests/attach", Handler: leaderOnly(h, func(ctx context.Context, from pki.Node, req *wire.AttachmentRequest) (*wire.AttachmentReply, error) {
			return h.Standalone.Attach(ctx, from.ID, req)
		})},
		{For: nodes, Pattern: "POST /guests/list", Handler: leaderOnly(h, func(_ context.Context, from pki.Node, _ *wire.AttachmentQuery) (*wire.AttachmentList, error) {
			return h.Standalone.List(from.ID), nil
		})},
		{For: nodes, Pattern: "POST /guests/release", Handler: leaderOnly(h, func(ctx context.Context, from pki.Node, req *wire.AttachmentRelease) (*wire.AttachmentReleased, error) {
			return &wire.AttachmentReleased{}, h.Standalone.Release(ctx, from.ID, req)
		})},
		{For: nodes, Pattern: "POST " + control.SessionPath, Handler: leaderStream(h, func(ctx context.Context, from pki.Node, _ *http.Request, conn net.Conn) error {
			return h.Manager.Dispatcher.Serve(ctx, conn, from)
		})},
		{For: nodes, Pattern: "POST /streams/{id}", Handler: leaderStream(h, func(ctx context.Context, from pki.Node, r *http.Request, conn net.Conn) error {
			return h.Manager.Dispatcher.Attach(ctx, from.ID, r.PathValue("id"), conn)
		})},
		{For: managers, Pattern: "POST /propose", Handler: control.Handle(func(ctx context.Context, _ pki.Node, p *proposal) (*replica.Answer, error) {
			return new(replica.NewAnswer(h.Member.Accept(ctx, p.Command))), nil
		})},
		{For: managers, Pattern: "POST /readindex", Handler: control.Handle(func(ctx context.Context, _ pki.Node, _ *indexRequest) (*replica.Answer, error) {
			return new(replica.NewAnswer(h.Member.ReadIndex(ctx))), nil
		})},
		{For: managers, Pattern: "POST /nodes/{id}/connect", Handler: leaderStream(h, func(ctx context.Context, _ pki.Node, r *http.Request, conn net.Conn) error {
			return h.Manager.Dispatcher.Reach(ctx, r.PathValue("id"), conn)
		})},
	}, h.cfg.Routes...)
}

// sessions serves the sessions of agents.
func (h *Role) sessions() *control.Sessions {
	return &control.Sessions{Redirect: h.redirect, Serve: func(ctx context.Context, conn net.Conn, from pki.Node) error {
		return h.Manager.Dispatcher.Serve(ctx, conn, from)
	}}
}

// CheckLeading returns nil while this manager leads, and else an error that names the leader.
func (h *Role) CheckLeading() error {
	if other := h.redirect(); other != nil {
		return other
	}
	return nil
}

// redirect returns nil while this manager leads, else the leader.
func (h *Role) redirect() *control.NotLeader {
	if h.Member.Leading() {
		return nil
	}
	leader := h.Member.Leader()
	return &control.NotLeader{Leader: wire.Peer{NodeID: leader, Addr: h.cfg.Session.Resolve(leader)}, Others: h.cfg.Session.Addresses(leader)}
}

// leaderOnly makes a handler that only the leader answers.
func leaderOnly[Req, Resp any](h *Role, f func(context.Context, pki.Node, *Req) (*Resp, error)) http.Handler {
	return control.Handle(func(ctx context.Context, from pki.Node, req *Req) (*Resp, error) {
		if err := h.CheckLeading(); err != nil {
			return nil, err
		}
		return f(ctx, from, req)
	})
}

// leaderStream makes a handler for a stream to the leader.
func leaderStream(h *Role, f func(context.Context, pki.Node, *http.Request, net.Conn) error) http.Handler {
	return control.Stream(func(ctx context.Context, from pki.Node, r *http.Request, conn net.Conn) error {
		if err := h.CheckLeading(); err != nil {
			return err
		}
		return f(ctx, from, r, conn)
	})
}

// authorize returns what the owner of a valid certificate may do now.
func (h *Role) authorize(n pki.Node, raft bool) control.Class {
	return authorize(h.Member.Snapshot(), n, raft)
}

// forwarder sends a follower's requests to the leader.
type forwarder struct {
	dialer  *control.Dialer
	resolve func(node string) string
}

// Propose implements replica.Forwarder.
func (f forwarder) Propose(ctx context.Context, leader string, command []byte) (uint64, error) {
	return forward(ctx, f, leader, "/propose", &proposal{command})
}

// ReadIndex implements replica.Forwarder.
func (f forwarder) ReadIndex(ctx context.Context, leader string) (uint64, error) {
	return forward(ctx, f, leader, "/readindex", &indexRequest{})
}

func forward[Req any](ctx context.Context, f forwarder, leader, path string, req *Req) (uint64, error) {
	a, err := control.Call[Req, replica.Answer](ctx, f.dialer, wire.Peer{NodeID: leader, Addr: f.resolve(leader)}, path, req)
	switch {
	case err == nil:
		return a.Result()
	case errors.Is(err, control.ErrUnanswered):
		return 0, err
	}
	return 0, errors.Join(replica.ErrNotSent, err)
}
