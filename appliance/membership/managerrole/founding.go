package managerrole

import (
	"cmp"
	"fmt"
	"net/netip"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/membership/address"
	"skep/pki"
	"skep/pki/identity"
	"skep/pki/join"
	"skep/store/errkind"
	"skep/store/ident"
	"skep/store/object"
	"skep/store/tunnel"
)

// Swarm's defaults.
const (
	defaultCertExpiry = 90 * 24 * time.Hour
	defaultDataPort   = 4789
	defaultSubnetSize = 24
	historyLimit      = 5
)

// FoundingObjects holds the first objects of a new swarm, which its first leader writes into the
// store.
type FoundingObjects struct {
	Cluster *object.Cluster
	Node    *object.Node
	// Ingress is the network of the routing mesh.
	Ingress *object.Network
}

// NewSwarm makes a new swarm: its certificate authority, its first node's identity and
// its first objects. wireGuard is the user's choice, or nil.
func NewSwarm(req swarm.InitRequest, d swarm.NodeDescription, at address.Set, wireGuard *bool, now time.Time) (identity.State, error) {
	cluster, err := newCluster(req, now)
	if err != nil {
		return identity.State{}, err
	}
	cluster.Format = object.BaseFormat
	cluster.WireGuard = tunnel.IsPublic(at.DataPath)
	if wireGuard != nil {
		cluster.WireGuard, cluster.WireGuardDeclined = *wireGuard, !*wireGuard
	}
	id := identity.State{ClusterID: cluster.ID, NodeID: ident.NewID(), Advertise: at.Advertise.String()}
	id.RaftID = ident.NewID()
	if err = issueFirst(&id, cluster, now); err != nil {
		return identity.State{}, err
	}
	node := &object.Node{CertRole: swarm.NodeRoleManager, RaftID: id.RaftID}
	node.ID = id.NodeID
	chain, err := pki.ParseChain(id.Certificate)
	if err != nil {
		return identity.State{}, err
	}
	node.KeyHash = pki.KeyHash(chain[0])
	node.Spec = swarm.NodeSpec{Role: swarm.NodeRoleManager, Availability: req.Availability}
	node.Spec.Labels = map[string]string{}
	if node.Spec.Availability == "" {
		node.Spec.Availability = swarm.NodeAvailabilityActive
	}
	node.Description, node.DataPath = d, at.DataPath.String()
	node.Status = swarm.NodeStatus{State: swarm.NodeStateUnknown, Addr: at.Advertise.Addr().String()}
	node.ManagerStatus = &swarm.ManagerStatus{Leader: true, Reachability: swarm.ReachabilityReachable, Addr: at.Advertise.String()}
	if id.Founding, err = object.Encode(FoundingObjects{cluster, node, ingressNetwork()}); err != nil {
		return identity.State{}, fmt.Errorf("encode new swarm: %w", err)
	}
	return id, nil
}

func newCluster(req swarm.InitRequest, now time.Time) (*object.Cluster, error) {
	root, err := pki.NewRoot(now)
	if err != nil {
		return nil, err
	}
	key, err := root.KeyPEM()
	if err != nil {
		return nil, err
	}
	c := &object.Cluster{
		ID:           ident.NewID(),
		Spec:         clusterSpec(req.Spec),
		SubnetSize:   req.SubnetSize,
		DataPathPort: req.DataPathPort,
		RootCA:       object.RootCA{Cert: root.PEM(), Key: key},
	}
	if req.AutoLockManagers {
		c.Spec.EncryptionConfig.AutoLockManagers = true
	}
	c.JoinTokens.Worker, c.JoinTokens.Manager = join.Pair(root.Cert.Raw)
	if err = pki.CheckExpiry(c.Spec.CAConfig.NodeCertExpiry); err != nil {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "%v", err)
	}
	if c.SubnetSize == 0 {
		c.SubnetSize = defaultSubnetSize
	}
	if c.SubnetSize > 29 {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "subnet size is out of range: %d", c.SubnetSize)
	}
	if c.DataPathPort == 0 {
		c.DataPathPort = defaultDataPort
	}
	if c.DataPathPort < 1024 || c.DataPathPort > 49151 {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "Datapath port number is not in valid range (1024-49151) : %d", c.DataPathPort)
	}
	if c.DefaultAddrPool, err = addressPools(req.DefaultAddrPool, c.SubnetSize); err != nil {
		return nil, err
	}
	return c, nil
}

// addressPools checks the pools from which networks get subnets of that many bits.
func addressPools(pools []netip.Prefix, bits uint32) (out []string, err error) {
	for i, pool := range pools {
		switch {
		case !pool.IsValid() || !pool.Addr().Is4():
			return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "invalid CIDR: %q. Address pools must be IPv4", pool)
		case uint32(pool.Bits()) > bits:
			return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "invalid CIDR: %q. Subnet size is too small for pool: %d", pool, bits)
		}
		for _, other := range pools[:i] {
			if other.Overlaps(pool) {
				return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "invalid CIDR: %q. It overlaps %q", pool, other)
			}
		}
		out = append(out, pool.Masked().String())
	}
	return out, nil
}

// clusterSpec fills in Swarm's defaults.
func clusterSpec(s swarm.Spec) swarm.Spec {
	s.Name = "default"
	if s.Labels == nil {
		s.Labels = map[string]string{}
	}
	if s.Orchestration.TaskHistoryRetentionLimit == nil {
		s.Orchestration.TaskHistoryRetentionLimit = new(int64(historyLimit))
	}
	s.Raft.SnapshotInterval = cmp.Or(s.Raft.SnapshotInterval, 10000)
	s.Raft.LogEntriesForSlowFollowers = cmp.Or(s.Raft.LogEntriesForSlowFollowers, 500)
	s.Raft.ElectionTick, s.Raft.HeartbeatTick = cmp.Or(s.Raft.ElectionTick, 10), cmp.Or(s.Raft.HeartbeatTick, 1)
	if s.Raft.KeepOldSnapshots == nil {
		s.Raft.KeepOldSnapshots = new(uint64)
	}
	if s.Dispatcher.HeartbeatPeriod == 0 {
		s.Dispatcher.HeartbeatPeriod = 5 * time.Second
	}
	if s.CAConfig.NodeCertExpiry == 0 {
		s.CAConfig.NodeCertExpiry = defaultCertExpiry
	}
	return s
}

// ingressNetwork returns the routing mesh's network, which every new swarm has. The
// allocator chooses its subnet.
func ingressNetwork() *object.Network {
	n := &object.Network{}
	n.ID = ident.NewID()
	n.Spec.Name, n.Spec.Labels = "ingress", map[string]string{}
	n.Spec.DriverConfiguration = &swarm.Driver{}
	n.Spec.IPAMOptions = &swarm.IPAMOptions{}
	n.Spec.Ingress, n.Spec.Scope = true, "swarm"
	return n
}

// issueFirst issues the first manager's key and certificate.
func issueFirst(id *identity.State, c *object.Cluster, now time.Time) error {
	root, err := pki.ParseRoot(c.RootCA.Cert, c.RootCA.Key)
	if err != nil {
		return err
	}
	cert, key, err := root.Enroll(pki.Node{ID: id.NodeID, Cluster: id.ClusterID, Role: pki.Manager}, now, c.Spec.CAConfig.NodeCertExpiry)
	if err != nil {
		return err
	}
	id.Key, id.Certificate, id.Roots = key, cert, root.PEM()
	return nil
}
