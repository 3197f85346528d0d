// Package carotation decides which nodes a rotation of the swarm's CA waits for. The leader advances the rotation by
// this rule, and the API reports its progress by the same one.
package carotation

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"iter"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// Awaited returns the reachable nodes that have not completed the current phase. It is empty if there is no rotation.
func Awaited(c *object.Cluster, nodes iter.Seq[*object.Node]) (awaited []*object.Node) {
	var isDone func(swarm.TLSInfo) bool
	switch rot := c.RootCA.Rotation; {
	case c.RootDue(): // the leader has yet to create the new root
		isDone = func(swarm.TLSInfo) bool { return false }
	case rot == nil:
		return nil
	case rot.Phase == object.RotationTrust:
		root := strings.TrimSpace(string(rot.Cert))
		isDone = func(info swarm.TLSInfo) bool { return strings.Contains(info.TrustRoot, root) }
	default:
		key := publicKey(rot.Cert)
		isDone = func(info swarm.TLSInfo) bool { return bytes.Equal(info.CertIssuerPublicKey, key) }
	}
	for n := range nodes {
		if reachable(n) && !isDone(n.Description.TLSInfo) {
			awaited = append(awaited, n)
		}
	}
	return awaited
}

// reachable reports whether a node can be expected to follow. That includes nodes whose
// state a new leader does not know yet, if they ever had a session.
func reachable(n *object.Node) bool {
	switch n.Status.State {
	case swarm.NodeStateReady:
		return true
	case swarm.NodeStateUnknown:
		return n.Description.TLSInfo.TrustRoot != ""
	default:
		return false
	}
}

// publicKey returns the public key of a root as encoded in its certificate.
func publicKey(root []byte) []byte {
	block, _ := pem.Decode(root)
	if block == nil {
		return nil
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil
	}
	return cert.RawSubjectPublicKeyInfo
}
