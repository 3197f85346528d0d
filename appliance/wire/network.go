package wire

import (
	"net/netip"
	"time"

	"github.com/moby/moby/api/types/network"
)

// Networks describes the networks that a node's tasks and standalone containers are on,
// and the routing mesh: all of them (Complete), or only the changes. An item replaces the
// earlier one with the same key.
//
// Invariant: the set takes effect with its last part, the one without More. It is the
// state of the store at index Version. The node answers with [NetworksApplied] of that
// version when its kernel and its DNS follow it.
type Networks struct {
	Complete bool
	More     bool
	Version  uint64
	Items    []NetworkItem
}

// NetworkItem is one fact about networks. Exactly one of the pointers is set. Gone deletes
// the earlier item with the same key; then only the fields of the key are set.
type NetworkItem struct {
	Network  *Network        `cbor:"1,keyasint,omitempty"`
	Service  *NetworkService `cbor:"2,keyasint,omitempty"`
	Endpoint *Endpoint       `cbor:"3,keyasint,omitempty"`
	Host     *Host           `cbor:"4,keyasint,omitempty"`
	Gone     bool            `cbor:"5,keyasint,omitempty"`
	Edge     *EdgeFact       `cbor:"6,keyasint,omitempty"`

	encoded []byte // see Encoded
}

// Network is a network of the swarm. Its key is ID. Deleting it deletes its services and
// endpoints, too.
type Network struct {
	ID        string   `cbor:"1,keyasint,omitempty"`
	Name      string   `cbor:"2,keyasint,omitempty"`
	VNI       uint32   `cbor:"3,keyasint,omitempty"`
	MTU       int      `cbor:"4,keyasint,omitempty"` // 0: as large as the underlying network allows
	Subnets   []Subnet `cbor:"5,keyasint,omitempty"`
	Internal  bool     `cbor:"6,keyasint,omitempty"`
	Ingress   bool     `cbor:"7,keyasint,omitempty"`
	Encrypted bool     `cbor:"8,keyasint,omitempty"`
	// Shown is nil if the item would be too large with it.
	Shown *NetworkShown `cbor:"9,keyasint,omitempty"`
}

// NetworkShown is what a worker's API shows of a network, besides what the node needs itself.
type NetworkShown struct {
	Created    time.Time         `cbor:"1,keyasint,omitempty"`
	Attachable bool              `cbor:"2,keyasint,omitempty"`
	Labels     map[string]string `cbor:"3,keyasint,omitempty"`
	Options    map[string]string `cbor:"4,keyasint,omitempty"`
}

// Subnet is a subnet of a network.
type Subnet struct {
	Prefix  netip.Prefix `cbor:"1,keyasint,omitempty"`
	Gateway netip.Addr   `cbor:"2,keyasint,omitempty"`
}

// NetworkService is a service on a network. Its key is Network and ID.
type NetworkService struct {
	Network string `cbor:"1,keyasint,omitempty"`
	ID      string `cbor:"2,keyasint,omitempty"`
	Name    string `cbor:"3,keyasint,omitempty"`
	// VIPs has one address for each IP version of the network; none in DNS round-robin mode.
	VIPs []netip.Addr `cbor:"4,keyasint,omitempty"`
	// Source is [labelspec.SourcePreserve] or [labelspec.SourceSNAT] on the routing mesh, else empty.
	Source string `cbor:"5,keyasint,omitempty"`
	// Published are the ports of the service if Network is the routing mesh.
	Published []MeshPort `cbor:"6,keyasint,omitempty"`
}

// MaxSlot is the highest number of a node in the routing mesh.
const MaxSlot = 1023

// MeshPort is a port that is published on all nodes. Without a published number it is a port of a
// task that only the proxy reaches.
type MeshPort struct {
	Protocol  network.IPProtocol `cbor:"1,keyasint,omitempty"`
	Published uint16             `cbor:"2,keyasint,omitempty"`
	Target    uint16             `cbor:"3,keyasint,omitempty"`
	// Index numbers the ports of one task from 0. The port between nodes follows from it.
	Index int `cbor:"4,keyasint,omitempty"`
}

// EndpointState says whether an endpoint takes connections.
type EndpointState string

// The states. An endpoint is reachable by its address in all of them. Only active ones
// are in DNS and receive new connections; a draining one keeps its open connections.
const (
	EndpointPrepared EndpointState = "prepared"
	EndpointActive   EndpointState = "active"
	EndpointDraining EndpointState = "draining"
)

// Endpoint is a task or a standalone container on a network. Its key is Network and ID.
type Endpoint struct {
	Network string        `cbor:"1,keyasint,omitempty"`
	ID      string        `cbor:"2,keyasint,omitempty"` // of the task or the standalone container
	Service string        `cbor:"3,keyasint,omitempty"` // empty for a standalone container
	Node    string        `cbor:"4,keyasint,omitempty"`
	State   EndpointState `cbor:"5,keyasint,omitempty"`
	// Addresses has one address for each IP version of the network.
	Addresses []netip.Addr `cbor:"6,keyasint,omitempty"`
	// Names are the DNS names of this container alone; Aliases may be shared with other
	// containers of its service.
	Names   []string `cbor:"7,keyasint,omitempty"`
	Aliases []string `cbor:"8,keyasint,omitempty"`
	// Ports are the published ports of the task if Network is the routing mesh.
	Ports []MeshPort `cbor:"9,keyasint,omitempty"`
}

// Host is a node. Its key is ID. A node that is on any network, or uses WireGuard, is sent all hosts.
type Host struct {
	ID string `cbor:"1,keyasint,omitempty"`
	// Address is the node's address for the traffic between containers.
	Address netip.Addr `cbor:"2,keyasint,omitempty"`
	// Slot is its number in the routing mesh, 0 if it has none.
	Slot int `cbor:"3,keyasint,omitempty"`
	// Down: the node is down by the managers' view. No connections are to be sent to it.
	Down bool `cbor:"4,keyasint,omitempty"`
	// Tunnel is set for all hosts or for none. If it is, Address is inside the tunnel, and no network is Encrypted.
	Tunnel TunnelEnd `cbor:"5,keyasint,omitzero"`
}

// Tunneled reports whether the node's traffic goes through WireGuard.
func (h Host) Tunneled() bool { return h.Tunnel.Name != "" }

// Shown returns the address by which users know the node.
func (h Host) Shown() netip.Addr {
	if h.Tunneled() {
		return h.Tunnel.Own
	}
	return h.Address
}

// TunnelEnd is a node as a peer of WireGuard.
type TunnelEnd struct {
	// Name is for reports, and never empty.
	Name string `cbor:"1,keyasint,omitempty"`
	// Key is its public key, once it has reported one.
	Key string `cbor:"2,keyasint,omitempty"`
	// Own is the data path address that it has reported, and Seen the address at which the managers know it.
	Own  netip.Addr `cbor:"3,keyasint,omitempty"`
	Seen netip.Addr `cbor:"4,keyasint,omitempty"`
	// Relays is set for managers. A relay reads what it forwards, and they can read everything anyway.
	Relays bool `cbor:"5,keyasint,omitempty"`
	// Away is set while its end of the tunnel runs without its process, and so learns no new keys.
	Away bool `cbor:"6,keyasint,omitempty"`
}

// Drained has those tasks of [NetworksApplied.Leaving] for which the leader no longer waits until
// other nodes send them no new connections. It replaces the last one of the session.
type Drained struct{ Tasks []string }

// NetworksApplied confirms that the node's kernel and DNS follow [Networks] of a version.
type NetworksApplied struct {
	Networks uint64
	// IPsecKeys is the version of the [IPsecKeys] that the kernel has.
	IPsecKeys uint64 `cbor:"Tunnels,omitempty"`
	// Leaving lists all of the node's own tasks that it has taken out of DNS and load
	// balancing by itself.
	Leaving []string `cbor:",omitempty"`
}

// IPsecKeys are the keys for the node's traffic on encrypted networks, always all valid
// ones. Secret. An earlier set must not be used again after a later one.
type IPsecKeys struct {
	Version uint64
	Pairs   []IPsecPair
}

// IPsecPair holds the keys for the traffic between this node and another.
type IPsecPair struct {
	Node    string
	Address netip.Addr
	// In are the keys for receiving, all that the other node may still use. Out is the key
	// for sending, nil until the other node has it.
	In  []IPsecKey
	Out *IPsecKey
}

// IPsecKey is the key of one direction.
type IPsecKey struct {
	SPI uint32
	// Key is 16 bytes for AES-128-GCM and 4 bytes of salt (RFC 4106).
	Key []byte
}
