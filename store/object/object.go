package object

import (
	"net/netip"

	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/datastore"
	"skep/store/labelspec"
)

// Kind names a table of the store.
type Kind string

// The basic kinds. Every other kind is declared in the file of its type.
const (
	KindCluster              Kind = "cluster"
	KindNode                 Kind = "node"
	KindService              Kind = "service"
	KindRevision             Kind = "revision"
	KindTask                 Kind = "task"
	KindSecret               Kind = "secret"
	KindConfig               Kind = "config"
	KindNetwork              Kind = "network"
	KindStandaloneAttachment Kind = "guest"
)

// Object is an object in a table of the store. Implementations are pointers to
// the structs of this package.
type Object interface {
	Kind() Kind
	// Key returns the object's ID, unique in its table.
	Key() string
	// Metadata returns the object's version and times, which the store sets.
	Metadata() *swarm.Meta
	// Clone returns a copy that may be changed. No change to it reaches the
	// original.
	Clone() Object
}

// Cluster is the only object about the swarm itself.
type Cluster struct {
	ID string
	swarm.Meta
	Spec            swarm.Spec
	DefaultAddrPool []string // CIDR
	SubnetSize      uint32
	DataPathPort    uint32
	JoinTokens      swarm.JoinTokens
	RootCA          RootCA
	// Epoch grows with each forced recovery (--force-new-cluster). It
	// distinguishes the swarm from its state before.
	Epoch uint64
	// UnlockKey opens the keystores of locked managers; secret. It is empty if
	// autolock is off.
	UnlockKey []byte
	// KEKVersion is the store's index at which UnlockKey, or its absence, took effect. It is 0 while UnlockKey is
	// pending, that is, until an operator has received it; see package unlockkey.
	KEKVersion uint64
	GossipKeys KeyRing
	// IPsecKeys are the master keys of encrypted networks. The keys for each pair
	// of nodes are derived from them. Only managers have them.
	IPsecKeys KeyRing `cbor:"TunnelKeys"`
	// Format is the swarm's format level. An earlier version may have stored a lower one than [BaseFormat], or none, so
	// read it with [Cluster.Level].
	//
	// The tag must stay: a manager finds the level of an OS image by searching its program for such tags (package osimage).
	Format Format `cbor:",omitempty" format:"6"`
	// Revoked has, by user of the admin API, the time up to which that user's certificates are
	// refused, in Unix nanoseconds.
	Revoked map[string]int64 `cbor:",omitempty"`
	// Access is how users reach the nodes, and Users lists their certificates.
	Access *Access `cbor:",omitempty"`
	Users  []User  `cbor:",omitempty"`
	// Rehearsal is when this swarm was restored for practice, in Unix nanoseconds, and 0 for a real
	// swarm. It is never cleared. Read it with store.Snapshot.Rehearsal.
	Rehearsal int64 `cbor:",omitempty"`
	// Acknowledged has the problems that users have acknowledged, at most one for each key.
	Acknowledged []Acknowledgement `cbor:"Accepted,omitempty"`
	// WireGuard is set if the traffic between nodes goes through a tunnel.
	WireGuard bool `cbor:",omitempty"`
	// WireGuardDeclined is set if a user has turned WireGuard off. Otherwise a node with a public address turns it on.
	WireGuardDeclined bool `cbor:",omitempty" format:"7" lowered:"text"`
	// VolumeDefaults are the default options of swarm volumes.
	VolumeDefaults map[string]string `cbor:",omitempty" format:"7"`
}

// KeyRing holds keys that nodes share; secret. To rotate them, a new key is first
// added, then used, and then the others are removed. A node that has missed one
// of these steps can still communicate.
type KeyRing struct {
	// Version grows with each step.
	Version uint64
	// Keys are 32 bytes each, three at most. Nodes send with the first.
	Keys [][]byte
	Step KeyStep
	// Stepped is when Step began, and Rotated when the newest key was made, both
	// in Unix nanoseconds.
	Stepped, Rotated int64
	// Departures counts the nodes that had the keys and were removed or demoted.
	// Answered is the count at the last new key.
	Departures, Answered uint64
}

// KeyStep is the step of a key rotation.
type KeyStep string

// The steps. With KeyAdd the new key is the last one and is only accepted. With
// KeyUse it is the first, and the others are still accepted.
const (
	KeyRest KeyStep = ""
	KeyAdd  KeyStep = "add"
	KeyUse  KeyStep = "use"
)

// RootCA is the swarm's certificate authority.
type RootCA struct {
	Cert []byte // PEM
	Key  []byte // PEM, PKCS#8; secret; empty if an external authority has it
	// Rotation is the change to another root in progress, or nil.
	Rotation *RootRotation
	// Retired are former roots, the newest first. Nodes with a certificate of one may only get a
	// new certificate, and managers may also take part in Raft.
	Retired []RetiredRoot
	// Forced is the value of CAConfig.ForceRotate that was last carried out.
	Forced uint64
}

// RootRotation is a change of the swarm's root certificate in progress.
type RootRotation struct {
	ID        string
	Phase     RotationPhase
	Cert, Key []byte // of the new root, PEM; the key is secret
	// Cross is the new root's key signed by the old root, in PEM. With it,
	// certificates of the new root are valid under the old one.
	Cross             []byte
	Started, Deadline int64 // Unix nanoseconds; the deadline is the phase's
	// Renew is the lowest generation of certificates of the new root. Asked is
	// when nodes were last told to renew theirs (Unix nanoseconds). Both are zero
	// in the first phase.
	Renew uint64
	Asked int64
}

// RotationPhase is the phase of a change of root.
type RotationPhase string

// The phases, in order. In the first, nodes get the new root as trusted; in the
// second, they get certificates of it.
const (
	RotationTrust RotationPhase = "trust"
	RotationIssue RotationPhase = "issue"
)

// RetiredRoot is a former root.
type RetiredRoot struct {
	Cert []byte // PEM
	// Cross is the following root signed by this one, in PEM. With it a node that
	// was away can still verify the managers.
	Cross []byte
	Until int64 // Unix nanoseconds
}

// Node is a node of the swarm.
type Node struct {
	swarm.Node
	// CertRole is the role in the node's latest certificate.
	CertRole swarm.NodeRole
	// Generation is at most that of the node's latest certificate, and higher
	// than that of any certificate before. Certificates below MinGeneration are
	// invalid.
	Generation, MinGeneration uint64
	// Renew tells the node to get a new certificate if its own is of a lower
	// generation.
	Renew uint64
	// KeyHash is the SHA-256 of the public key in that certificate. A repeated
	// request for the same key belongs to the same node.
	KeyHash []byte
	// RaftID is the ID of the node's Raft replica, as reported by the node. It is
	// empty on a worker.
	RaftID string
	// DataPath is the node's IP address for traffic between containers, as
	// reported by the node.
	DataPath string
	// Boot changes whenever the node's kernel has lost the keys of encrypted
	// networks, as reported by the node.
	Boot string
	// Slot is the node's unique number in the routing mesh, 1 to 1023. It is 0
	// until it is allocated.
	Slot int
	// StateSince is when Status.State last changed, by the clock of the leader at
	// that time.
	StateSince int64 // Unix nanoseconds
	// Homes are the local data of removed services, sorted by service and slot.
	Homes []Home `cbor:",omitempty"`
	// TunnelKey is the node's public key for WireGuard, as reported by the node while the swarm uses that.
	TunnelKey string `cbor:",omitempty"`
}

// Away reports whether the node's containers run while its process is stopped, locked or cannot connect.
func (n *Node) Away() bool { return n.Status.State == swarm.NodeStateDisconnected }

// SeenAddr returns the address at which the managers know the node: the advertised one of a manager, else the
// one that its session comes from. It is invalid if there is none.
func (n *Node) SeenAddr() netip.Addr {
	if n.Spec.Role == swarm.NodeRoleManager && n.ManagerStatus != nil {
		if a, err := netip.ParseAddrPort(n.ManagerStatus.Addr); err == nil {
			return a.Addr().Unmap()
		}
	}
	a, err := netip.ParseAddr(n.Status.Addr)
	if err != nil || a.IsUnspecified() {
		return netip.Addr{}
	}
	return a.Unmap()
}

// WithoutIPv4 reports whether a node's published ports would reach nobody on IPv4. That excludes a node with an IPv4
// address in the swarm: its ports serve that private network, and must not open to the internet unasked.
func (n *Node) WithoutIPv4() bool {
	return n.Description.Engine.Labels[labelspec.IPv6Only] != "" && n.DataAddr().Is6()
}

// DataAddr returns the node's address for traffic between containers: its
// DataPath or, without one, the address that its session comes from. The result
// is invalid if neither is a unicast address.
func (n *Node) DataAddr() netip.Addr {
	for _, text := range []string{n.DataPath, n.Status.Addr} {
		a, err := netip.ParseAddr(text)
		if err == nil && a.Zone() == "" && !a.IsUnspecified() && !a.IsMulticast() {
			return a.Unmap()
		}
	}
	return netip.Addr{}
}

// Service is the API's type and what the service's tasks need.
type Service struct {
	swarm.Service
	// SpecVersion is the version of the service's current revision, which its
	// tasks are to run.
	SpecVersion swarm.Version
	// PendingDelete marks a removed service that still has tasks.
	PendingDelete bool
	// Auth and PreviousAuth are the registry's credentials for Spec and PreviousSpec.
	Auth, PreviousAuth *registry.AuthConfig
	// Restricted and PreviousRestricted are [Revision.Restricted] for Spec and PreviousSpec.
	Restricted, PreviousRestricted bool `cbor:",omitempty"`
	// Options and PreviousOptions are [Revision.Options] for Spec and PreviousSpec.
	Options, PreviousOptions bool `cbor:",omitempty"`
	// Cron is the state of a job that runs on a schedule, and else nil.
	Cron *CronStatus `cbor:",omitempty"`
	// Rebalance is when a user asked to spread the tasks evenly, in Unix nanoseconds, until that is done.
	Rebalance int64 `cbor:",omitempty"`
	// Order and PreviousOrder are the order of start for Spec and PreviousSpec, or nil.
	Order, PreviousOrder *StartOrder `cbor:",omitempty"`
	// RouteOptions and RouteDelivery are not used. Stored services may have them.
	RouteOptions, RouteDelivery bool `cbor:",omitempty"`
	// AuthPaths has, by URL of forward authentication, the path of a route that has answered it and was
	// removed. A route with a shorter path is not asked in its place.
	AuthPaths map[string]string `cbor:",omitempty"`
	// Devices and PreviousDevices are [Revision.Devices] for Spec and PreviousSpec.
	Devices, PreviousDevices bool `cbor:",omitempty"`
	// Hooks and PreviousHooks are [Revision.Hooks] for Spec and PreviousSpec.
	Hooks, PreviousHooks bool `cbor:",omitempty" format:"7"`
	// Private and PreviousPrivate are the private ports of Spec and PreviousSpec. A spec alone does not tell, because
	// a port that 1.2.0 has opened stays open. Their level keeps a manager of 1.2.0, which would open them, from leading.
	Private, PreviousPrivate datastore.Private `cbor:",omitempty" format:"7"`
}

// Revision is one version of what a service's tasks run. It is written together
// with the service and deleted when no task refers to it. Its key is RevisionKey.
type Revision struct {
	ServiceID   string
	SpecVersion swarm.Version
	swarm.Meta
	Service  swarm.Annotations // name and labels at that time
	Spec     swarm.TaskSpec
	Endpoint *swarm.EndpointSpec
	Auth     *registry.AuthConfig
	// Restricted is set if Spec names volumes and was written without an admin's rights. A node
	// then refuses a task that would get a volume with mount options.
	Restricted bool `cbor:",omitempty"`
	// Routed are the ports that the HTTP proxy may reach, sorted. Tasks with such ports are on the
	// routing mesh.
	Routed []uint16 `cbor:",omitempty"`
	// Options is set if the container's labels give it options of docker run, and their values and
	// the rights to them were checked. Without it those labels have no effect.
	Options bool `cbor:",omitempty"`
	// Bound limits published ports to addresses.
	Bound []labelspec.Binding `cbor:",omitempty"`
	// PreDeploy marks the revision of a pre-deploy task.
	PreDeploy bool `cbor:",omitempty"`
	// Checks are those that the routes ask for.
	Checks []Check `cbor:",omitempty"`
	// Devices is set if Options include CDI devices. A stored revision may have such labels that nobody has checked, so
	// without it they have no effect.
	Devices bool `cbor:",omitempty"`
	// Hooks is [Revision.Devices] for the labels post-start and pre-stop.
	Hooks bool `cbor:",omitempty" format:"7"`
	// MountsImages is set if Spec has a mount of type image. It keeps the tasks off the nodes that would reject them.
	MountsImages bool `cbor:",omitempty" format:"7"`
	// Private has those of [Service.Private] that are published in host mode. It keeps the tasks off the nodes that
	// would open them to anyone.
	Private datastore.Private `cbor:",omitempty" format:"7"`
}

// Task is one attempt to run a revision of a service. Its spec is that of the
// revision (ServiceID, SpecVersion). Because there are many tasks, the fields are
// encoded as numbers, which halves the size. A number must never be reused for
// another field.
type Task struct {
	ID string `cbor:"1,keyasint,omitempty"`
	swarm.Meta
	ServiceID    string           `cbor:"2,keyasint,omitempty"`
	SpecVersion  swarm.Version    `cbor:"3,keyasint,omitempty"`
	Slot         int              `cbor:"4,keyasint,omitempty"`
	NodeID       string           `cbor:"5,keyasint,omitempty"`
	DesiredState swarm.TaskState  `cbor:"6,keyasint,omitempty"`
	Status       swarm.TaskStatus `cbor:"7,keyasint,omitempty"`
	// AppliedAt is when a manager last wrote Status, by that manager's clock.
	AppliedAt int64 `cbor:"8,keyasint,omitempty"` // Unix nanoseconds
	// RunningSince is when a manager first saw the task running; 0 if never.
	RunningSince int64 `cbor:"9,keyasint,omitempty"` // Unix nanoseconds
	// Ports are the service's published ports, with those chosen by the allocator.
	Ports []swarm.PortConfig `cbor:"10,keyasint,omitempty"`
	// NotBefore is when the restart supervisor lets the task start; 0 means at
	// once.
	NotBefore int64 `cbor:"11,keyasint,omitempty"` // Unix nanoseconds
	// Replaces is the ID of the task that this one replaces, if any.
	Replaces     string         `cbor:"12,keyasint,omitempty"`
	JobIteration *swarm.Version `cbor:"13,keyasint,omitempty"`
	// Networks are the task's attachments, in the order of its revision's
	// networks. The routing mesh is the last, if the task publishes ports there.
	Networks []TaskNetwork `cbor:"14,keyasint,omitempty"`
	// Leaving is set if the task is stopping although the swarm did not request
	// it. Its node then balances no new connections to it.
	Leaving bool `cbor:"15,keyasint,omitempty"`
	// Volumes are the swarm volumes that the task mounts, as they were when it was assigned.
	Volumes []TaskVolume `cbor:"16,keyasint,omitempty"`
	// Await is only in the copy that is sent to the task's node.
	Await *Await `cbor:"17,keyasint,omitempty"`
	// Rebalanced is set on a task that was made to take over from the running task of its slot, on a
	// node with fewer tasks.
	Rebalanced bool `cbor:"18,keyasint,omitempty"`
	// Reason and Serving are what the sentences of Status say. Change them together, with
	// [Task.SetReport], [Task.Explain] or [Task.SetServing].
	Reason  Reason  `cbor:"19,keyasint,omitempty"`
	Serving Serving `cbor:"20,keyasint,omitempty"`
	// OwnsNames is set if the names of the service are to resolve to the task's own addresses inside its
	// container. Like Await, it is only in the copy that is sent to the task's node.
	OwnsNames bool `cbor:"21,keyasint,omitempty"`
	// Served is part of what the task's node reports: see [Task.SetReport].
	Served Served `cbor:"22,keyasint,omitempty" format:"7" lowered:"text"`
}

// Secret is a secret with its data.
type Secret struct{ swarm.Secret }

// Config is a config with its data.
type Config struct{ swarm.Config }

// Assignment is a task as it is sent to its node. Specs are complete and must not
// be changed. Secrets and Configs are those that the task refers to.
type Assignment struct {
	Task     *Task
	Revision *Revision
	Node     NodeInfo
	Secrets  []*Secret
	Configs  []*Config
}

// NodeInfo is what templates and labels can use of the task's node.
type NodeInfo struct {
	ID, Hostname string
	Platform     swarm.Platform
}
