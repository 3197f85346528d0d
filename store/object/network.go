package object

import (
	"net/netip"
	"slices"
	"strconv"

	"github.com/moby/moby/api/types/swarm"
)

// The options of overlay networks, as Docker calls them.
const (
	OptionEncrypted = "encrypted"
	OptionMTU       = "com.docker.network.driver.mtu"
	OptionVNI       = "com.docker.network.driver.overlay.vxlanid_list"

	// optionSerial requests addresses in sequence, which is what the IPAM driver does.
	optionSerial = "com.docker.network.ipam.serial"
)

// Predefined reports whether every node has the network by itself. Services refer
// to such networks by name.
func Predefined(network string) bool {
	return network == "bridge" || network == "host" || network == "none"
}

// Network is a network of the swarm: the API's type and what only the swarm
// needs. IPAMOptions holds what was allocated.
type Network struct {
	swarm.Network
	// Auxiliary holds addresses that are never allocated, by the names that the
	// user gave them.
	Auxiliary map[string]netip.Addr
	// VNI is the network's VXLAN ID. It is 0 until it is allocated.
	VNI uint32
	// Problem is why the allocation for the network failed. It is empty if it did
	// not.
	Problem string
	// PendingDelete marks a removed network that tasks which are shutting down
	// still use.
	PendingDelete bool
	// Withheld are the addresses of ended tasks that absent nodes may still send to.
	Withheld []WithheldAddress `cbor:",omitempty"`
}

// WithheldAddress is an address that only a task of one service may get, until some nodes are back or removed.
type WithheldAddress struct {
	Address netip.Addr
	Service string
	Nodes   []string
}

// Option returns an option of the network's driver. ok is false if it is not set.
func (n *Network) Option(name string) (value string, ok bool) {
	if n.Spec.DriverConfiguration == nil {
		return "", false
	}
	value, ok = n.Spec.DriverConfiguration.Options[name]
	return value, ok
}

// Encrypted reports whether the network's traffic between nodes is to be
// encrypted. As in Docker, the option without a value turns encryption on, and
// only a false value turns it off.
func (n *Network) Encrypted() bool {
	value, ok := n.Option(OptionEncrypted)
	if on, err := strconv.ParseBool(value); err == nil {
		return on
	}
	return ok
}

// TaskNetwork is the attachment of a task or a standalone container to a network
// of the swarm.
type TaskNetwork struct {
	ID string `cbor:"1,keyasint"` // of the network
	// Addresses holds one address for each address family of the network, with
	// the subnet's prefix length.
	Addresses []netip.Prefix `cbor:"2,keyasint,omitempty"`
	// Aliases are additional DNS names on the network, besides its own name and
	// its service's.
	Aliases []string `cbor:"3,keyasint,omitempty"`
}

// OnNetwork reports whether the task holds addresses of a network.
func (t *Task) OnNetwork(network string) bool {
	return slices.ContainsFunc(t.Networks, func(n TaskNetwork) bool { return n.ID == network }) && !Over(t)
}

func cloneTaskNetworks(in []TaskNetwork) []TaskNetwork {
	out := slices.Clone(in)
	for i := range out {
		out[i].Addresses = slices.Clone(out[i].Addresses)
		out[i].Aliases = slices.Clone(out[i].Aliases)
	}
	return out
}

// StandaloneAttachment is the attachment of a standalone container to an
// attachable network of the swarm. It exists from the node's request until the
// node reports that the container has left the network, or the node is removed.
type StandaloneAttachment struct {
	ID string
	swarm.Meta
	NodeID      string
	ContainerID string
	// Name is the container's name.
	Name string
	// Wanted holds the addresses that the container must have. It gets no other
	// address of their families. With :: it gets none of IPv6, if the network has IPv4.
	Wanted []netip.Addr
	// Network has addresses as soon as they are allocated. If that fails, Problem
	// says why.
	Network TaskNetwork
	Problem string
}
