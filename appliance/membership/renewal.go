package membership

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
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
	"skep/pki/seal"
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
	// recognise is [control.Identity.Recognise].
	recognise func([]*x509.Certificate) (pki.Node, bool)
	logger    *slog.Logger

	identity watched[*control.Identity]
	// adopting is held while identity is read from the keystore, so that an older reading never replaces a newer one.
	// It is a channel of size 1, because simulated time would stand still while a mutex waits for a paused disk.
	adopting chan struct{}
	// renewal requests a new certificate; size 1.
	renewal chan struct{}
	// refusal is set while the leader refuses to replace a certificate that no longer works.
	refusal watched[error]
	// yielded is set when the node has handed over the leadership because of its certificate.
	yielded atomic.Bool
}

// adopt takes the keystore's certificate for the node's own.
func (c *credentials) adopt() error {
	c.adopting <- struct{}{}
	defer func() { <-c.adopting }()
	st := c.keys.State()
	cert, roots, err := st.TLS()
	if err != nil {
		return err
	}
	id := &control.Identity{Certificate: cert, Roots: roots, Cluster: st.ClusterID, NodeID: st.NodeID, Epoch: st.Epoch, Recognise: c.recognise}
	nextKey, err := c.keys.NextKey()
	if err == nil && nextKey != nil {
		id.NextKeyProof, err = pki.ProveNextKey(nextKey, cert.Leaf)
	}
	if err != nil {
		return err
	}
	c.identity.set(id)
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
		case managerrole.IsDiskFull(err):
			failed = 1 // no backoff: the next attempt costs the leader nothing until there is space
			c.logger.WarnContext(ctx, "could not renew the certificate, because the disk is full", "err", err)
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

// nextKey returns the stored key for the next certificate. It creates one at the first attempt of a renewal.
func (c *credentials) nextKey() (seal.Secret, error) {
	key, err := c.keys.NextKey()
	if err != nil || key != nil {
		return key, err
	}
	if key, err = c.keys.CreateNextKey(); err != nil {
		return nil, err
	}
	return key, c.adopt() // from now on the swarm may know this node by that key
}

// renewOnce requests a certificate for the next key and adopts it.
func (c *credentials) renewOnce(ctx context.Context) error {
	if err := c.checkOwnClock(ctx); err != nil {
		return err
	}
	key, err := c.nextKey()
	if err != nil {
		return err
	}
	csr, err := pki.RequestFor(key)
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
	if err = c.keys.FinishRenewal(certificate, roots); err != nil {
		return errors.Join(errKeystore, err)
	}
	if err = c.adopt(); err != nil {
		return err
	}
	after, _ := c.subject()
	c.logger.InfoContext(ctx, "renewed the certificate", "role", after.Role, "generation", after.Generation)
	if c.keys.State().StaleKey { // the unlock key has changed since this renewal began
		c.requestRenewal()
	}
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

// isOfFormerRoot reports whether the node's own certificate leads to none of the roots that it trusts.
func (c *credentials) isOfFormerRoot() bool {
	id := c.current()
	chain, err := pki.ParseChain(c.keys.State().Certificate)
	if err == nil {
		_, err = pki.Verify(chain, id.Roots, time.Now())
	}
	_, isUntrusted := errors.AsType[x509.UnknownAuthorityError](err)
	return isUntrusted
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
	// The leader needs only the leaf and its issuer, and limits the size of a request.
	var chain []byte
	for _, der := range firstOf(c.current().Certificate.Certificate, 2) {
		chain = append(chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	req := &wire.ReenrolRequest{CSR: csr, Chain: chain, Signature: signature, Clock: time.Now()}
	reply, err := onLeader(ctx, c.peers, func(ctx context.Context, to wire.Peer) (*wire.JoinReply, error) {
		ctx, cancel := context.WithTimeout(ctx, answerTimeout)
		defer cancel()
		return control.CallAnonymous[wire.ReenrolRequest, wire.JoinReply](ctx, c.dialer, to, "/reenrol", req)
	})
	if errdefs.IsPermissionDenied(err) {
		c.refusal.set(fmt.Errorf("the swarm has a leader, but no longer accepts this node's certificate, as after a restore from an old VM snapshot or disk image. "+
			"Run 'skep --context NAME -H HOST swarm leave --force' with that machine as HOST (volumes are kept), then 'skep node demote %s; skep node rm --force %[1]s' on a manager, and join again (%w)", st.NodeID, err))
	}
	if err != nil {
		return nil, nil, err
	}
	return reply.Certificate, reply.Roots, nil
}
