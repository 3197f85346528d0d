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

// Awaited returns the nodes that have yet to complete the current phase. It is empty if there is no rotation.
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
	var managers int
	var absentManagers []*object.Node
	for n := range nodes {
		isManager := InRaft(n)
		if isManager {
			managers++
		}
		switch {
		case isDone(n.Description.TLSInfo):
		case reachable(n):
			awaited = append(awaited, n)
		case isManager:
			absentManagers = append(absentManagers, n)
		}
	}
	// A manager can vote while its session is down, as it is for a moment after each rotation. If it is left behind,
	// it serves no changes until it has a new certificate. So a majority must not be left behind.
	if quorumFollows := managers-len(absentManagers) > managers/2; !quorumFollows {
		awaited = append(awaited, absentManagers...)
	}
	return awaited
}

// AllRenewed reports whether every node, also one that is down, has reported a certificate of this root.
func AllRenewed(root []byte, nodes iter.Seq[*object.Node]) bool {
	key := publicKey(root)
	for n := range nodes {
		if !bytes.Equal(n.Description.TLSInfo.CertIssuerPublicKey, key) {
			return false
		}
	}
	return true
}

// InRaft reports whether a node is a member of Raft.
func InRaft(n *object.Node) bool { return n.ManagerStatus != nil && n.ManagerStatus.Reachability != "" }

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
