package swarmstate

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/pem"
	"net/netip"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/httpapi"
	"skep/store"
	"skep/store/object"
)

// Replicated reports whether a node is a replica. Only replicas have a
// reachability.
func Replicated(n *object.Node) bool {
	return n.ManagerStatus != nil && n.ManagerStatus.Reachability != ""
}

// ClusterInfo returns the swarm as every role may see it: without keys and
// tokens.
func ClusterInfo(c *object.Cluster) swarm.ClusterInfo {
	info := swarm.ClusterInfo{
		ID:           c.ID,
		Meta:         c.Meta,
		Spec:         c.Spec,
		TLSInfo:      tlsInfo(c.RootCA.Cert),
		SubnetSize:   c.SubnetSize,
		DataPathPort: c.DataPathPort,

		RootRotationInProgress: c.RootCA.Rotation != nil || c.RootDue(),
	}
	info.Spec.Labels = httpapi.OrEmpty(c.Spec.Labels)
	info.Spec.CAConfig.SigningCACert, info.Spec.CAConfig.SigningCAKey = "", ""
	if len(c.DefaultAddrPool) == 0 {
		info.DefaultAddrPool = []netip.Prefix{netip.MustParsePrefix(object.DefaultAddrPool)}
	}
	for _, pool := range c.DefaultAddrPool {
		if p, err := netip.ParsePrefix(pool); err == nil {
			info.DefaultAddrPool = append(info.DefaultAddrPool, p)
		}
	}
	return info
}

// tlsInfo returns a root certificate as the API shows it.
func tlsInfo(root []byte) swarm.TLSInfo {
	info := swarm.TLSInfo{TrustRoot: string(root)}
	if block, _ := pem.Decode(root); block != nil {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			info.CertIssuerSubject, info.CertIssuerPublicKey = cert.RawSubject, cert.RawSubjectPublicKeyInfo
		}
	}
	return info
}

// Info returns what this node has of its swarm. Only a manager has all of
// it.
func (st *State) Info(ctx context.Context) swarm.Info {
	info := st.Swarm.Info(ctx)
	if !info.ControlAvailable {
		return info
	}
	s, err := st.Read(ctx)
	if err != nil {
		info.Error = cmp.Or(info.Error, err.Error())
		return info
	}
	if c := s.Cluster(); c != nil {
		info.Cluster = new(ClusterInfo(c))
	}
	if Stale(ctx) {
		info.Error = cmp.Or(info.Error, NoLeader) // the node's own fault says why it has no leader
		info.Warnings = append(info.Warnings, "WARNING: This manager cannot reach a leader. Its information about the swarm may be out of date, and nothing can be changed.")
	}
	info.Nodes = s.Nodes.Len()
	info.Managers = CountManagers(s)
	if info.Managers == 2 {
		info.Warnings = append(info.Warnings, "WARNING: Running Swarm in a two-manager configuration. The loss of either manager stops the swarm from being changed; three are needed to survive one.")
	}
	return info
}

// CountManagers returns the number of nodes with the role manager.
func CountManagers(s *store.Snapshot) int {
	n := 0
	for node := range s.Nodes.All() {
		if node.Spec.Role == swarm.NodeRoleManager {
			n++
		}
	}
	return n
}
