package ca

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/pki"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

// issued is a certificate that is recorded in the store and may be sent to the node.
type issued struct {
	cert []byte // PEM
	node *object.Node
	snap *store.Snapshot // has the node as it was recorded, or newer
}

// record stores that a node gets a certificate for the request, and issues it. Nothing is
// stored if the certificate cannot be issued.
func (c *CA) record(ctx context.Context, snap *store.Snapshot, n *object.Node, r *request, write func(*store.Tx, *object.Node)) (*issued, error) {
	n.Generation, n.KeyHash = snap.Index+1, r.hash[:]
	cert, err := c.issue(ctx, snap, n, r, n.Generation)
	if err != nil {
		return nil, err
	}
	tx := store.Begin(snap)
	write(tx, n)
	index, err := c.cfg.Store.Propose(ctx, tx)
	if err != nil {
		return nil, err
	}
	after := c.cfg.Store.Snapshot()
	if index != n.Generation {
		// Another command came first. It may have changed the root, and it has the index
		// that was expected for this one and is in the certificate.
		if cert, err = c.issue(ctx, after, n, r, index); err != nil {
			return nil, err
		}
	}
	return &issued{cert, n, after}, nil
}

// Replace makes a key and a certificate for a machine that replaces node n, without a
// store. It records them in n, and revokes the node's former certificates there. The caller
// stores n as version generation.
func (c *CA) Replace(ctx context.Context, snap *store.Snapshot, n *object.Node, generation uint64) (cert, key []byte, err error) {
	csr, key, err := pki.NewRequest()
	if err != nil {
		return nil, nil, err
	}
	r, err := parseRequest(csr)
	if err != nil {
		return nil, nil, err
	}
	n.Generation, n.MinGeneration, n.KeyHash = generation, generation, r.hash[:]
	cert, err = c.issue(ctx, snap, n, r, generation)
	return cert, key, err
}

// again issues a certificate that was recorded before.
func (c *CA) again(ctx context.Context, snap *store.Snapshot, n *object.Node, r *request) (*issued, error) {
	cert, err := c.issue(ctx, snap, n, r, snap.Index)
	if err != nil {
		return nil, err
	}
	return &issued{cert, n, snap}, nil
}

// issue returns the certificate of a node with the intermediates that lead to the roots
// that other nodes may trust.
func (c *CA) issue(ctx context.Context, snap *store.Snapshot, n *object.Node, r *request, generation uint64) ([]byte, error) {
	cluster := snap.Cluster()
	if cluster == nil {
		return nil, errNoSwarm()
	}
	who := pki.Node{ID: n.ID, Cluster: cluster.ID, Role: pki.Worker, Generation: generation}
	if n.CertRole == swarm.NodeRoleManager {
		who.Role = pki.Manager
	}
	by := issuerOf(&cluster.RootCA)
	root, err := c.parseRoot(by)
	if err != nil {
		return nil, fmt.Errorf("read root CA: %w", err)
	}
	cert, err := c.sign(ctx, cluster, root, who, r)
	if err != nil {
		return nil, err
	}
	return append(cert, by.chain(who.Role)...), nil
}

// parsedRoot is the root that issued last. Parsing a root checks its signature and its key,
// which costs as much as issuing.
type parsedRoot struct {
	from issuer
	root *pki.Root
}

func (c *CA) parseRoot(by issuer) (*pki.Root, error) {
	if last := c.root.Load(); last != nil && bytes.Equal(last.from.Cert, by.Cert) && bytes.Equal(last.from.Key, by.Key) {
		return last.root, nil
	}
	root, err := pki.ParseRoot(by.Cert, by.Key)
	if err == nil {
		c.root.Store(&parsedRoot{by, root})
	}
	return root, err
}

// externalFirst is the timeout of an external authority if the swarm has the key, too. It
// is short because nodes wait for their certificates.
const externalFirst = 2 * time.Second

// sign signs a certificate. If the root has an external authority, that signs first; the
// swarm's own key is used if there is none, or if it fails, so that nodes do not lose their
// certificates.
func (c *CA) sign(ctx context.Context, cluster *object.Cluster, root *pki.Root, who pki.Node, r *request) ([]byte, error) {
	own := len(issuerOf(&cluster.RootCA).Key) > 0
	outside := c.external(&cluster.Spec.CAConfig, root.Cert, cluster.RootCA.Cert)
	if !own {
		cert, err := outside.sign(ctx, who, r)
		c.note(err)
		return cert, err
	}
	if len(outside.urls) > 0 && c.Problem() == "" {
		asked, cancel := context.WithTimeout(ctx, externalFirst)
		cert, err := outside.sign(asked, who, r)
		cancel()
		c.note(err)
		if err == nil {
			return cert, nil
		}
		c.cfg.Logger.WarnContext(ctx, "the external CA failed; issuing the certificate without it", "err", err)
	}
	expiry := cluster.Spec.CAConfig.NodeCertExpiry
	if expiry == 0 {
		expiry = pki.DefaultExpiry
	}
	return root.Issue(who, r.key, time.Now(), expiry)
}

// issuer is the root that issues certificates.
type issuer struct {
	Cert, Key []byte
	cross     []byte   // its key under the root that it takes the place of
	retired   [][]byte // the same of former roots
}

func issuerOf(r *object.RootCA) issuer {
	i := issuer{Cert: r.Cert, Key: r.Key}
	for _, old := range r.Retired {
		i.retired = append(i.retired, old.Cross)
	}
	if rot := r.Rotation; rot != nil && rot.Phase == object.RotationIssue {
		i.Cert, i.Key, i.cross = rot.Cert, rot.Key, rot.Cross
	}
	return i
}

// chain returns the intermediates for a node's certificate. Managers get those for former
// roots, too, so that nodes which were away during a rotation can verify them.
func (i issuer) chain(role string) []byte {
	chain := append([]byte(nil), i.cross...)
	if role == pki.Manager {
		for _, c := range i.retired {
			chain = append(chain, c...)
		}
	}
	return chain
}

// Roots returns the roots that nodes are to trust, in PEM.
func Roots(r *object.RootCA) []byte {
	roots := append([]byte(nil), r.Cert...)
	if rot := r.Rotation; rot != nil && string(rot.Cert) != string(r.Cert) {
		roots = append(roots, rot.Cert...)
	}
	return roots
}

// Swarm returns what a node has to follow: the roots to trust, its role, and the least
// generation of its certificate.
func Swarm(snap *store.Snapshot, n *object.Node) (roots []byte, role swarm.NodeRole, renew uint64) {
	if c := snap.Cluster(); c != nil {
		roots = Roots(&c.RootCA)
	}
	renew = max(n.Renew, n.MinGeneration)
	if isUnrecordedFounder := len(n.KeyHash) == 0 && n.CertRole == swarm.NodeRoleManager; isUnrecordedFounder {
		renew = max(renew, snap.Index)
	}
	return roots, Role(n), renew
}

// Role returns the role for a node's certificate. A demoted manager stays one until it has
// left the Raft group and its manager status is removed.
func Role(n *object.Node) swarm.NodeRole {
	if n.Spec.Role == swarm.NodeRoleManager || n.ManagerStatus != nil {
		return swarm.NodeRoleManager
	}
	return swarm.NodeRoleWorker
}

// answer returns the reply with a node's new identity.
func (c *CA) answer(i *issued, err error) (*wire.JoinReply, error) {
	if err != nil {
		return nil, err
	}
	cluster := i.snap.Cluster()
	reply := &wire.JoinReply{
		NodeID: i.node.ID, ClusterID: cluster.ID, Role: i.node.CertRole, Epoch: cluster.Epoch,
		Certificate: i.cert, Roots: Roots(&cluster.RootCA),
	}
	for n := range i.snap.Managers() {
		if n.ManagerStatus == nil || n.ManagerStatus.Addr == "" {
			continue
		}
		p := wire.Peer{NodeID: n.ID, Addr: n.ManagerStatus.Addr}
		reply.Managers = append(reply.Managers, p)
		if n.ID == c.cfg.NodeID {
			reply.Leader = p
		}
	}
	return reply, nil
}

func errNoSwarm() error { return errkind.Errorf(errdefs.ErrUnavailable, "the swarm is being set up") }
