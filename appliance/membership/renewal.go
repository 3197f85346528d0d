package membership

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/agent"
	"skep/appliance/membership/managerrole"
	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/pki"
	"skep/pki/identity"
	"skep/store/pace"
)

// credentials has the node's certificate during a cluster session, and renews it.
type credentials struct {
	keys    *identity.Keystore
	peers   *peers
	dialer  *control.Dialer
	agent   *agent.Agent
	link    *agentLink
	leading func() *managerrole.Role
	logger  *slog.Logger

	identity watched[*control.Identity]
	// renewal requests a new certificate; size 1.
	renewal chan struct{}
	// refusal is set while the leader refuses to replace a certificate that no longer works.
	refusal watched[error]
	// yielded is set when the node has handed over the leadership because of its certificate.
	yielded atomic.Bool
}

// adopt takes the keystore's certificate for the node's own.
func (c *credentials) adopt() error {
	st := c.keys.State()
	cert, roots, err := st.TLS()
	if err != nil {
		return err
	}
	c.identity.set(&control.Identity{Certificate: cert, Roots: roots, Cluster: st.ClusterID, NodeID: st.NodeID, Epoch: st.Epoch})
	c.agent.Refresh() // a rotation of the root waits for this
	return nil
}

func (c *credentials) current() *control.Identity {
	id, _ := c.identity.get()
	return id
}

// certificate returns the node's certificate.
func (c *credentials) certificate() (tls.Certificate, error) {
	return c.current().Certificate, nil
}

// subject returns the node's identity as in its certificate.
func (c *credentials) subject() (pki.Node, error) {
	cert := c.current().Certificate
	if cert.Leaf == nil {
		return pki.Node{}, identity.ErrNoCertificate
	}
	return pki.Subject(cert.Leaf)
}

// isManager reports whether the node's certificate is a manager's.
func (c *credentials) isManager() bool {
	n, err := c.subject()
	return err == nil && n.Role == pki.Manager
}

func (c *credentials) requestRenewal() {
	pace.Signal(c.renewal)
}

// renew replaces the node's certificate before it expires, and when a manager requests
// another one.
func (c *credentials) renew(ctx context.Context) error {
	for failed := 0; ctx.Err() == nil; {
		id, changed := c.identity.get()
		if !c.awaitRenewal(ctx, id.Certificate.Leaf, changed, failed) {
			continue
		}
		err := c.renewOnce(ctx)
		if ctx.Err() != nil {
			break
		}
		switch {
		case err == nil:
			failed = 0
			c.refusal.set(nil)
		case errors.Is(err, errKeystore):
			return err
		default:
			failed++
			c.logger.WarnContext(ctx, "could not renew the certificate", "err", err, "expires", id.Certificate.Leaf.NotAfter)
		}
	}
	return nil //nolint:nilerr // ctx has ended
}

// clockLook is how often the renewal looks at the clock: timers do not follow one that is set.
const clockLook = 10 * time.Second

// awaitRenewal returns true when it is time to replace leaf, and false when ctx ends or the
// identity changes.
func (c *credentials) awaitRenewal(ctx context.Context, leaf *x509.Certificate, changed <-chan struct{}, failed int) bool {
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
		case <-c.renewal:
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
func (c *credentials) checkOwnClock(ctx context.Context) error {
	if !slices.ContainsFunc(c.current().Roots, func(r *x509.Certificate) bool { return pki.Current(r, time.Now()) }) {
		return errors.New("the swarm's root certificate is not valid according to this machine's clock")
	}
	if !c.expired() {
		c.yielded.Store(false)
		return nil
	}
	h := c.leading()
	if h != nil && h.Member.Stats().Voters > 1 && !c.yielded.Swap(true) && h.Member.Transfer(ctx, "") == nil {
		return errors.New("transferred the leadership: the certificate is not valid according to this machine's clock")
	}
	return nil
}

// errKeystore says that a new certificate could not be written: which one is on the disk
// is not known.
var errKeystore = errors.New("keep certificate")

// renewOnce requests a certificate for a new key and adopts it.
func (c *credentials) renewOnce(ctx context.Context) error {
	if err := c.checkOwnClock(ctx); err != nil {
		return err
	}
	csr, key, err := pki.NewRequest()
	if err != nil {
		return err
	}
	certificate, roots, err := c.issue(ctx, csr)
	if err != nil {
		return err
	}
	next := c.keys.State()
	next.Key, next.Certificate, next.Roots = key, certificate, roots
	if err = checkIssued(next); err != nil {
		return err
	}
	before, _ := c.subject()
	err = c.keys.Update(func(st *identity.State) error {
		st.Key, st.Certificate, st.Roots = next.Key, next.Certificate, next.Roots
		return nil
	})
	if err != nil {
		return errors.Join(errKeystore, err)
	}
	if err = c.adopt(); err != nil {
		return err
	}
	after, _ := c.subject()
	c.logger.InfoContext(ctx, "renewed the certificate", "role", after.Role, "generation", after.Generation)
	if before.Role != after.Role {
		c.link.reconnect() // as what the node is now
	}
	return nil
}

func (c *credentials) issue(ctx context.Context, csr []byte) (certificate, roots []byte, err error) {
	// A leader signs its own certificate, also after it expired: the others wait for it.
	if c.expired() && c.leading() == nil {
		return c.reenrol(ctx, csr)
	}
	reply, err := c.renewAtLeader(ctx, &wire.RenewRequest{CSR: csr})
	if control.Rejected(err) {
		return c.reenrol(ctx, csr) // the root was changed while the node was away
	}
	if err != nil {
		return nil, nil, err
	}
	return reply.Certificate, reply.Roots, nil
}

// expired reports whether the certificate has ended, or has not begun.
func (c *credentials) expired() bool {
	return !pki.Current(c.current().Certificate.Leaf, time.Now())
}

// renewAtLeader sends the request to the leader, which may be this process.
func (c *credentials) renewAtLeader(ctx context.Context, req *wire.RenewRequest) (*wire.RenewReply, error) {
	if h := c.leading(); h != nil {
		self, err := c.subject()
		if err != nil {
			return nil, err
		}
		return h.CA.Renew(ctx, self, req)
	}
	return onLeader(ctx, c.peers, func(ctx context.Context, to wire.Peer) (*wire.RenewReply, error) {
		ctx, cancel := context.WithTimeout(ctx, answerTimeout)
		defer cancel()
		return control.Call[wire.RenewRequest, wire.RenewReply](ctx, c.dialer, to, "/renew", req)
	})
}

// reenrol requests a certificate for a node whose own has expired or is of a former root.
// The node proves that it has the former key.
func (c *credentials) reenrol(ctx context.Context, csr []byte) (certificate, roots []byte, err error) {
	st := c.keys.State()
	key, err := pki.ParseKey(st.Key)
	if err != nil {
		return nil, nil, err
	}
	signature, err := pki.Endorse(csr, key)
	if err != nil {
		return nil, nil, err
	}
	req := &wire.ReenrolRequest{CSR: csr, Chain: st.Certificate, Signature: signature, Clock: time.Now()}
	reply, err := onLeader(ctx, c.peers, func(ctx context.Context, to wire.Peer) (*wire.JoinReply, error) {
		ctx, cancel := context.WithTimeout(ctx, answerTimeout)
		defer cancel()
		return control.CallAnonymous[wire.ReenrolRequest, wire.JoinReply](ctx, c.dialer, to, "/reenrol", req)
	})
	if errdefs.IsPermissionDenied(err) {
		c.refusal.set(fmt.Errorf("the swarm has a leader, but no longer accepts this node's certificate, as after a restore from an old VM snapshot or disk image. "+
			"Run 'skep --context NAME -H HOST swarm leave --force' with that machine as HOST (volumes are kept), then remove node %s on a manager, and join again (%w)", st.NodeID, err))
	}
	if err != nil {
		return nil, nil, err
	}
	return reply.Certificate, reply.Roots, nil
}
