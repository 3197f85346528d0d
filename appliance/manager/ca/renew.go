package ca

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/pki"
	"skep/store"
	"skep/store/errkind"
	"skep/store/labelspec"
	"skep/store/object"
)

// tries is how often a change of a node is tried when it conflicts with others.
const tries = 10

// Renew issues a certificate for a new key to the node from, with the role that the node is
// to have. from is identified by the connection.
func (c *CA) Renew(ctx context.Context, from pki.Node, req *wire.RenewRequest) (*wire.RenewReply, error) {
	if err := c.nodes.admit(from.ID, time.Now()); err != nil {
		return nil, err
	}
	i, err := c.replace(ctx, req.CSR, func(snap *store.Snapshot, r *request) (*object.Node, bool, error) {
		n, err := standing(snap, from)
		if err != nil {
			return nil, false, err
		}
		repeated := string(n.KeyHash) == string(r.hash[:])
		if repeated && from.Generation >= n.Generation {
			return nil, false, errkind.Errorf(errdefs.ErrInvalidArgument, "a certificate renewal needs a new key")
		}
		return n, repeated, nil
	})
	if err != nil {
		return nil, err
	}
	c.cfg.Logger.InfoContext(ctx, "renewed certificate", "node", from.ID, "role", i.node.CertRole)
	return &wire.RenewReply{Certificate: i.cert, Roots: Roots(&i.snap.Cluster().RootCA), Role: i.node.CertRole}, nil
}

// Reenrol issues a certificate to a node whose own has expired, or whose root was replaced
// while the node was away.
func (c *CA) Reenrol(ctx context.Context, source netip.Addr, req *wire.ReenrolRequest) (*wire.JoinReply, error) {
	now := time.Now()
	from := network(source)
	if err := c.sources.admit(from, now); err != nil {
		return nil, err
	}
	if err := checkClock(req.Clock, now); err != nil {
		return nil, err
	}
	chain, err := pki.ParseChain(req.Chain)
	if err != nil {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "the previous certificate cannot be read")
	}
	if err = pki.CheckEndorsement(req.CSR, req.Signature, chain[0]); err != nil {
		c.sources.punish(from, now)
		return nil, errkind.Errorf(errdefs.ErrPermissionDenied, "re-enrol node: %w", err)
	}
	i, err := c.replace(ctx, req.CSR, func(snap *store.Snapshot, r *request) (*object.Node, bool, error) {
		return returning(snap, chain, r, now)
	})
	if err != nil {
		c.cfg.Logger.WarnContext(ctx, "refused to re-enrol a node", "source", source, "node", chain[0].Subject.CommonName, "err", err)
		return nil, err
	}
	c.cfg.Logger.InfoContext(ctx, "re-enrolled a node", "source", source, "node", i.node.ID, "role", i.node.CertRole)
	return c.answer(i, nil)
}

// replace issues a certificate for another key to the node that find returns. repeated says
// that it was issued before and the answer was lost.
func (c *CA) replace(ctx context.Context, csr []byte, find func(*store.Snapshot, *request) (n *object.Node, repeated bool, err error)) (*issued, error) {
	r, err := parseRequest(csr)
	if err != nil {
		return nil, err
	}
	done, err := c.busy.Lock(ctx, r.hash)
	if err != nil {
		return nil, err
	}
	defer done()
	for range tries {
		snap := c.cfg.Store.Snapshot()
		n, repeated, err := find(snap, r)
		if err != nil {
			return nil, err
		}
		if repeated && n.CertRole == Role(n) {
			return c.again(ctx, snap, n, r)
		}
		if other := byKey(snap, r.hash); other != nil && other.ID != n.ID {
			return nil, errkind.Errorf(errdefs.ErrAlreadyExists, "cannot renew the certificate: the key belongs to another node")
		}
		n = n.Clone().(*object.Node)
		n.CertRole = Role(n)
		i, err := c.record(ctx, snap, n, r, func(tx *store.Tx, n *object.Node) { tx.Update(n) })
		if !errors.Is(err, store.ErrSequence) {
			return i, err
		}
	}
	return nil, errkind.Errorf(errdefs.ErrUnavailable, "cannot update the node because of concurrent changes; try again")
}

// standing returns the node of a certificate that was not revoked.
func standing(snap *store.Snapshot, from pki.Node) (*object.Node, error) {
	c := snap.Cluster()
	if c == nil {
		return nil, errNoSwarm()
	}
	n, ok := snap.Nodes.Get(from.ID)
	switch {
	case from.Cluster != c.ID:
		return nil, errkind.Errorf(errdefs.ErrPermissionDenied, "Permission denied: node %s belongs to another swarm", from.ID)
	case !ok:
		return nil, errkind.Errorf(wire.ErrRemoved, "Permission denied: node %s was removed from swarm", from.ID)
	case from.Generation < n.MinGeneration:
		return nil, errkind.Errorf(errdefs.ErrPermissionDenied, "Permission denied: the certificate of node %s was revoked", from.ID)
	}
	return n, nil
}

// returning returns the node of an expired certificate, if the node may have a new one.
func returning(snap *store.Snapshot, chain []*x509.Certificate, r *request, now time.Time) (*object.Node, bool, error) {
	c := snap.Cluster()
	if c == nil {
		return nil, false, errNoSwarm()
	}
	who, isRetired, err := former(&c.RootCA, chain, now)
	if err == nil && !isRetired && pki.Current(chain[0], now) {
		err = errors.New("the certificate is still valid: renew it")
	}
	if err != nil {
		return nil, false, errkind.Errorf(errdefs.ErrPermissionDenied, "re-enrol node: %w", err)
	}
	n, err := standing(snap, who)
	if err != nil {
		return nil, false, err
	}
	repeated := string(n.KeyHash) == string(r.hash[:])
	// An older certificate of a manager may have been stolen, and any certificate of a retired root may be forged. Only
	// the node's latest key is accepted then: in the certificate, or in a request that is repeated.
	isOutdatedManager := Role(n) == swarm.NodeRoleManager && who.Generation < n.Generation
	// A worker of the previous release, which reports no unlock keys, uses another key at each attempt.
	keepsNextKey := Role(n) == swarm.NodeRoleManager || n.Description.Engine.Labels[labelspec.UnlockKeys] != ""
	isUnknownKey := isRetired && keepsNextKey && !hasLatestKey(n, chain[:1])
	if (isOutdatedManager || isUnknownKey) && !repeated {
		return nil, false, errkind.Errorf(errdefs.ErrPermissionDenied, "re-enrol node: this is not the latest certificate of %s %s", Role(n), n.ID)
	}
	return n, repeated, nil
}

// former verifies a certificate that may have expired, or may lead to a retired root.
func former(r *object.RootCA, chain []*x509.Certificate, now time.Time) (who pki.Node, isRetired bool, err error) {
	leaf := chain[0]
	if now.After(leaf.NotAfter.Add(pki.Grace)) {
		return pki.Node{}, false, fmt.Errorf("the certificate expired more than %d days ago", int(pki.Grace.Hours()/24))
	}
	then := now
	if !now.Before(leaf.NotAfter) || now.Before(leaf.NotBefore) {
		then = leaf.NotAfter.Add(-time.Second)
	}
	// The leaf's issuer is a root, or was cross-signed by one in a rotation that did not finish.
	chain = chain[:min(2, len(chain))]
	leadsTo := func(rootsPEM []byte) bool {
		roots, err := pki.ParseChain(rootsPEM)
		if err == nil {
			who, err = pki.Verify(chain, roots, then)
		}
		return err == nil
	}
	if leadsTo(Roots(r)) {
		return who, false, nil
	}
	for _, old := range r.Retired {
		if now.UnixNano() <= old.Until && leadsTo(old.Cert) {
			return who, true, nil
		}
	}
	return pki.Node{}, false, errors.New("the certificate was not issued by this swarm")
}
