package membership

import (
	"context"
	"crypto/x509"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"skep/appliance/membership/managerrole"
	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/pki"
	"skep/pki/identity"
)

// renew replaces the node's certificate before it expires, and when a manager requests
// another one.
func (s *clusterSession) renew(ctx context.Context) error {
	for failed := 0; ctx.Err() == nil; {
		id, changed := s.identity.get()
		if !s.awaitRenewal(ctx, id.Certificate.Leaf, changed, failed) {
			continue
		}
		err := s.renewOnce(ctx)
		if ctx.Err() != nil {
			break
		}
		switch {
		case err == nil:
			failed = 0
		case errors.Is(err, errKeystore):
			return err
		default:
			failed++
			s.cfg.Logger.WarnContext(ctx, "could not renew the certificate", "err", err, "expires", id.Certificate.Leaf.NotAfter)
		}
	}
	return nil //nolint:nilerr // ctx has ended
}

// clockLook is how often the renewal looks at the clock: timers do not follow one that is set.
const clockLook = 10 * time.Second

// awaitRenewal returns true when it is time to replace leaf, and false when ctx ends or the
// identity changes.
func (s *clusterSession) awaitRenewal(ctx context.Context, leaf *x509.Certificate, changed <-chan struct{}, failed int) bool {
	fraction := rand.Float64()
	for began := time.Now(); ; {
		now := time.Now()
		wait := pki.Next(leaf, now, fraction, failed).Sub(now)
		if failed > 0 {
			wait -= now.Sub(began)
		}
		select {
		case <-ctx.Done():
			return false
		case <-changed:
			return false
		case <-s.renewal:
			return true
		case <-time.After(min(wait, clockLook)):
		}
		if wait <= clockLook {
			return true
		}
	}
}

// checkOwnClock keeps a leader from replacing its certificate by a clock that may be wrong.
// If the certificate is not valid by that clock, it first lets another manager lead, once.
func (s *clusterSession) checkOwnClock(ctx context.Context) error {
	if !slices.ContainsFunc(s.currentIdentity().Roots, func(r *x509.Certificate) bool { return pki.Current(r, time.Now()) }) {
		return errors.New("the swarm's root certificate is not valid by this machine's clock")
	}
	if !s.expired() {
		s.yielded.Store(false)
		return nil
	}
	h := s.leading()
	if h != nil && h.Member.Stats().Voters > 1 && !s.yielded.Swap(true) && h.Member.Transfer(ctx, "") == nil {
		return errors.New("handed over the leadership: the certificate is not valid by this machine's clock")
	}
	return nil
}

// errKeystore says that a new certificate could not be written: which one is on the disk
// is not known.
var errKeystore = errors.New("keep certificate")

// renewOnce requests a certificate for a new key and adopts it.
func (s *clusterSession) renewOnce(ctx context.Context) error {
	if err := s.checkOwnClock(ctx); err != nil {
		return err
	}
	csr, key, err := pki.NewRequest()
	if err != nil {
		return err
	}
	certificate, roots, err := s.issue(ctx, csr)
	if err != nil {
		return err
	}
	next := s.cfg.Keys.State()
	next.Key, next.Certificate, next.Roots = key, certificate, roots
	if err = checkIssued(next); err != nil {
		return err
	}
	before, _ := s.subject()
	err = s.cfg.Keys.Update(func(st *identity.State) error {
		st.Key, st.Certificate, st.Roots = next.Key, next.Certificate, next.Roots
		return nil
	})
	if err != nil {
		return errors.Join(errKeystore, err)
	}
	if err = s.adopt(); err != nil {
		return err
	}
	after, _ := s.subject()
	s.cfg.Logger.InfoContext(ctx, "renewed the certificate", "role", after.Role, "generation", after.Generation)
	if before.Role != after.Role {
		s.reconnect() // as what the node is now
	}
	return nil
}

func (s *clusterSession) issue(ctx context.Context, csr []byte) (certificate, roots []byte, err error) {
	// A leader signs its own certificate, also after it expired: the others wait for it.
	if s.expired() && s.leading() == nil {
		return s.reenrol(ctx, csr)
	}
	reply, err := s.renewAtLeader(ctx, &wire.RenewRequest{CSR: csr})
	if control.Rejected(err) {
		return s.reenrol(ctx, csr) // the root was changed while the node was away
	}
	if err != nil {
		return nil, nil, err
	}
	return reply.Certificate, reply.Roots, nil
}

// expired reports whether the certificate has ended, or has not begun.
func (s *clusterSession) expired() bool {
	return !pki.Current(s.currentIdentity().Certificate.Leaf, time.Now())
}

// leading returns the manager role while this node leads, else nil.
func (s *clusterSession) leading() *managerrole.Role {
	if h := s.role.Load(); h != nil && h.Member.Leading() {
		return h
	}
	return nil
}

// renewAtLeader sends the request to the leader, which may be this process.
func (s *clusterSession) renewAtLeader(ctx context.Context, req *wire.RenewRequest) (*wire.RenewReply, error) {
	if h := s.leading(); h != nil {
		self, err := s.subject()
		if err != nil {
			return nil, err
		}
		return h.CA.Renew(ctx, self, req)
	}
	return onLeader(ctx, s.peers, func(ctx context.Context, to wire.Peer) (*wire.RenewReply, error) {
		ctx, cancel := context.WithTimeout(ctx, answerTimeout)
		defer cancel()
		return control.Call[wire.RenewRequest, wire.RenewReply](ctx, s.dialer, to, "/renew", req)
	})
}

// reenrol requests a certificate for a node whose own has expired or is of a former root.
// The node proves that it has the former key.
func (s *clusterSession) reenrol(ctx context.Context, csr []byte) (certificate, roots []byte, err error) {
	st := s.cfg.Keys.State()
	key, err := pki.ParseKey(st.Key)
	if err != nil {
		return nil, nil, err
	}
	signature, err := pki.Endorse(csr, key)
	if err != nil {
		return nil, nil, err
	}
	req := &wire.ReenrolRequest{CSR: csr, Chain: st.Certificate, Signature: signature, Clock: time.Now()}
	reply, err := onLeader(ctx, s.peers, func(ctx context.Context, to wire.Peer) (*wire.JoinReply, error) {
		ctx, cancel := context.WithTimeout(ctx, answerTimeout)
		defer cancel()
		return control.CallAnonymous[wire.ReenrolRequest, wire.JoinReply](ctx, s.dialer, to, "/reenrol", req)
	})
	if err != nil {
		return nil, nil, err
	}
	return reply.Certificate, reply.Roots, nil
}
