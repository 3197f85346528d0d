package membership

import (
	"context"
	"errors"

	"github.com/containerd/errdefs"

	"skep/pki/identity"
	"skep/store/errkind"
	"skep/store/pace"
)

// A join that times out continues in the background. Its user usually corrects an address and
// tries again, which must work without 'swarm leave'. Before the node has a certificate, the new
// request replaces the old one. After that, the node keeps its ID and takes the new addresses.

var errReplaced = errkind.Errorf(errdefs.ErrUnavailable, "this join was canceled by a later request to join, create or restore a swarm")

// enterLatest carries out c, or a call that replaces it. It returns the call that made the node
// a member, or nil, and answers all others. c may be nil.
func (m *Membership) enterLatest(ctx context.Context, c *call) *call {
	var ofFile *call
	for c != nil {
		next, err := m.enterUntilCalled(ctx, c)
		if err == nil {
			if next != nil {
				next.answer(errMember) // it came a moment too late
			}
			return c
		}
		c.answer(err)
		switch {
		case next != nil:
			next.join.inheritKey(c.join)
			if c.join.persistent {
				ofFile = c
			}
		case ctx.Err() == nil && !errors.Is(err, errLeft):
			// A mistyped command must not stop the node file's join for good.
			next = ofFile
		}
		c = next
	}
	return nil
}

// enterUntilCalled is enter, but cancels a join when another call arrives, and returns that call.
func (m *Membership) enterUntilCalled(ctx context.Context, c *call) (next *call, err error) {
	if c.join == nil {
		return nil, m.enter(ctx, c)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	done := make(chan error, 1)
	go func() { done <- m.enter(ctx, c) }()
	select {
	case err = <-done:
		return nil, err
	case next = <-m.calls:
		cancel(errReplaced)
		return next, <-done
	}
}

// inheritKey reuses the key of an earlier request with the same token. If only the reply to that
// request was lost, the swarm then lists the node once. j may be nil.
func (j *joining) inheritKey(earlier *joining) {
	if token, err := earlier.token(); err == nil && j.hasToken(token) {
		j.csr, j.key = earlier.csr, earlier.key
	}
}

func (j *joining) hasToken(token string) bool {
	if j == nil {
		return false
	}
	own, err := j.token()
	return err == nil && own == token
}

// isUnfinished reports whether the node got its certificate with this token, and still waits for
// the swarm to accept it. That happens to a manager that the others cannot connect to.
func (m *Membership) isUnfinished(s *clusterSession, token string) bool {
	refusal, _ := s.problem.get()
	return refusal == nil && !s.isAccepted() && m.unfinished.Load().hasToken(token)
}

// resumeJoin gives an unfinished join the addresses of j, and waits until the swarm accepts the node.
func (m *Membership) resumeJoin(ctx context.Context, s *clusterSession, j *joining) error {
	at, err := m.chooser().ChooseFor(j.requested, j.managers[0])
	if err != nil {
		return err
	}
	err = m.cfg.Keys.Update(func(st *identity.State) error {
		st.Advertise = at.Advertise.String()
		st.ListenAs, st.AdvertiseAs, st.DataPathAs = j.requested.Listen, j.requested.Advertise, j.requested.DataPath
		return nil
	})
	if err != nil {
		return err
	}
	s.finish(errMoved)
	for {
		if next := m.session.Load(); next != nil && next != s && next.isAccepted() {
			return nil
		}
		if err := pace.Pause(ctx, minRetry); err != nil {
			return err
		}
	}
}
