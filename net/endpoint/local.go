package endpoint

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/network"
)

// OnlyLocals is the Network of an [Endpoint] that is on its Locals and on nothing else.
const OnlyLocals = "local"

// Local attaches an endpoint to a network of the node: the default bridge, or one that a
// user created.
type Local struct {
	Network string // its ID
	// Name and Internal are the network's.
	Name     string
	Internal bool `json:",omitempty"`
	// DNSNames are the names by which others on the network find the container.
	DNSNames []string `json:",omitempty"`
	// Addresses, MAC and Interface are what the user chose. The node chooses the rest.
	Addresses      []netip.Addr `json:",omitempty"`
	MAC, Interface string       `json:",omitempty"`
	// LinkLocal are further addresses of the device, which are not allocated.
	LinkLocal []netip.Addr `json:",omitempty"`
	// Sysctls are settings of the device, such as net.ipv4.conf.IFNAME.forwarding=1.
	Sysctls []string `json:",omitempty"`
	// The network with the highest Priority has the default route.
	Priority int `json:",omitempty"`
}

// UserDefined reports whether a user created the network. Only there containers have
// names.
func (l Local) UserDefined() bool { return l.Name != network.NetworkBridge }

// DisableIPv6 is the item of [Local.Sysctls] that turns IPv6 off.
const DisableIPv6 = "net.ipv6.conf.IFNAME.disable_ipv6=1"

// DisablesIPv6 reports whether the device can have no IPv6 address.
func (l Local) DisablesIPv6() bool {
	return slices.ContainsFunc(l.Sysctls, func(s string) bool { return strings.EqualFold(s, DisableIPv6) })
}

// Clone is a copy that shares nothing with l.
func (l Local) Clone() Local {
	l.DNSNames, l.Sysctls = slices.Clone(l.DNSNames), slices.Clone(l.Sysctls)
	l.Addresses, l.LinkLocal = slices.Clone(l.Addresses), slices.Clone(l.LinkLocal)
	return l
}

// Device is a container's device on a network of the node.
type Device struct {
	Network, EndpointID string
	// Interface is its name inside the container, and Veth that of the node's end, if
	// it has one.
	Interface, Veth string
	MAC             string
	// Addresses and Gateways are at most one for each family, IPv4 first.
	Addresses []netip.Prefix
	Gateways  []netip.Addr `json:",omitempty"`
}

// Clone is a copy that shares nothing with d.
func (d Device) Clone() Device {
	d.Addresses, d.Gateways = slices.Clone(d.Addresses), slices.Clone(d.Gateways)
	return d
}

// DeviceOn returns the device on the node's network with this ID.
func (a Attachment) DeviceOn(id string) (Device, bool) {
	i := slices.IndexFunc(a.Devices, func(d Device) bool { return d.Network == id })
	if i < 0 {
		return Device{}, false
	}
	return a.Devices[i], true
}

// OnUserDefined reports whether one of the Locals is a network that a user created.
func (e Endpoint) OnUserDefined() bool { return slices.ContainsFunc(e.Locals, Local.UserDefined) }

func cloneAll[T interface{ Clone() T }](list []T) []T {
	list = slices.Clone(list)
	for i := range list {
		list[i] = list[i].Clone()
	}
	return list
}
