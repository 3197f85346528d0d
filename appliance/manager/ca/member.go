package ca

import (
	"crypto/x509"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/pki"
	"skep/store"
	"skep/store/object"
)

// RecogniseManager identifies a manager that has missed a rotation of the root, so that it can help to elect the leader
// that renews its certificate. A former root proves nothing, because its key may have been stolen. So the manager must
// also have the key that the swarm has recorded for it last.
func RecogniseManager(snap *store.Snapshot, chain []*x509.Certificate, now time.Time) (pki.Node, bool) {
	c := snap.Cluster()
	if c == nil || len(chain) == 0 {
		return pki.Node{}, false
	}
	n, isMember := snap.Nodes.Get(chain[0].Subject.CommonName)
	if !isMember || Role(n) != swarm.NodeRoleManager || !hasLatestKey(n, chain) {
		return pki.Node{}, false
	}
	who, _, err := former(&c.RootCA, chain, now)
	return who, err == nil
}

// hasLatestKey reports whether the owner of a chain has the key that the swarm has recorded for n. There is no record
// after a restore, and a stored swarm may have none for its first node. Such a node is asked to renew
// its certificate as soon as it connects.
func hasLatestKey(n *object.Node, chain []*x509.Certificate) bool {
	return len(n.KeyHash) == 0 || pki.HasKey(chain, n.KeyHash)
}
