// Package endpoint describes the networks that a container asks for, and the devices and addresses
// that it gets. It has only values, so that exec can pass them to net without importing its code.
package endpoint

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/moby/moby/api/types/network"
)

// Endpoint is what a container is to have of networks: the node's own, and
// networks of the swarm.
type Endpoint struct {
	// ID is the container's ID.
	ID string
	// Network is "bridge", "none", "host" or [OnlyLocals]. One with Overlays is on "bridge".
	Network string
	// Locals are the node's networks that the user chose. An endpoint on "bridge" has a
	// device on the default bridge even if that is not among them.
	Locals []Local `json:",omitempty"`
	// Interface names the bridge's device inside the container; empty means eth0.
	// Devices of Overlays come before it.
	Interface string `json:"Inside,omitempty"`
	Ports     []Port
	// Overlays are the networks of the swarm, in the order of their devices.
	Overlays []Overlay `json:",omitempty"`
	// Internal means no access to other networks: there is no device on the bridge,
	// unless ports are published by it, and then it carries only replies.
	Internal bool `json:",omitempty"`
	// DNS configures the resolver of an endpoint on networks with names; nil means the
	// node's own configuration.
	DNS *ResolverConfig `json:",omitempty"`
	// Service is the ID of a task's service. It tells the resolver which stack the task is in.
	Service string `json:",omitempty"`
}

// Overlay attaches an endpoint to a network of the swarm, with the allocated addresses.
type Overlay struct {
	Network string // its ID
	// Name is the network's; empty if it is not known.
	Name string
	// Task is the ID of the task, or of the standalone container's attachment.
	Task string
	// Addresses are one for each family of the network, with the subnet's length.
	Addresses []netip.Prefix
	Aliases   []string `json:",omitempty"`
	// OwnNames resolve to Addresses inside the container, whatever they mean to others.
	OwnNames []string `json:",omitempty"`
	// Interface names the device inside the container; empty means by the order of the
	// networks.
	Interface string  `json:",omitempty"`
	Options   Options `json:",omitempty"`
	// Ingress is set for the routing mesh, and Ports are what the task publishes
	// there: Host is the published port, Container the task's.
	Ingress bool   `json:",omitempty"`
	Ports   []Port `json:",omitempty"`
}

// ResolverConfig configures a container's name resolution.
type ResolverConfig struct {
	// Nameservers are queried, from the container, for names that are not the swarm's.
	Nameservers     []netip.Addr `json:",omitempty"`
	Search, Options []string     `json:",omitempty"`
	// Links are further names that only this container resolves: names by alias.
	Links map[string]string `json:",omitempty"`
}

// Port is a port that an endpoint publishes on its node.
type Port struct {
	Protocol network.IPProtocol // tcp or udp
	// HostIP limits the port to one address of the node; empty means all of IPv4, and :: all of IPv6.
	HostIP string
	// Host is the node's port; 0 means one that the node chooses.
	Host      uint16
	Container uint16
	// HostLast, if it is not 0, has the node choose a port from Host to HostLast.
	HostLast uint16 `json:",omitempty"`
	// Floating is set if the node need not have HostIP. The port answers while it does.
	Floating bool `json:",omitempty"`
	// AlsoIPv6 asks for a port without HostIP on IPv6, too, where that is possible.
	AlsoIPv6 bool `json:",omitempty"`
	// Private limits the port to clients with private addresses, and to the swarm's nodes.
	Private bool `json:",omitempty"`
}

// AtIPv6 reports whether HostIP is an address of IPv6.
func (p Port) AtIPv6() bool {
	a, err := netip.ParseAddr(p.HostIP)
	return err == nil && a.Unmap().Is6()
}

// AtLoopback reports whether only the node itself can reach the port.
func (p Port) AtLoopback() bool {
	a, err := netip.ParseAddr(p.HostIP)
	return err == nil && a.IsLoopback()
}

// Attachment is an endpoint as it was made.
type Attachment struct {
	Endpoint
	// Ports6 are the ports that are published on IPv6, and Ports those on IPv4. The attachment is stored, so the two
	// lists are a format.
	Ports6 []Port `json:",omitempty"`
	// Namespace is the path of the network namespace; empty for the host's own.
	Namespace string
	// Devices are those on the node's networks. The next four fields repeat the one on
	// the default bridge.
	Devices   []Device `json:",omitempty"`
	Address   string   // CIDR
	Gateway   string
	MAC       string
	Interface string // name of the node's end
	// NetworkID and EndpointID are what the API calls the network and this.
	NetworkID, EndpointID string
	// Nameserver has the servers of the container's resolv.conf. Without any they are the node's.
	Nameserver []string
	// Overlays are those of the Endpoint as they were made.
	Overlays []OverlayAttachment `json:"Placed,omitempty"`
}

// Published returns the ports of both families.
func (a Attachment) Published() []Port { return slices.Concat(a.Ports, a.Ports6) }

// OverlayAttachment is an [Overlay] as it was made.
type OverlayAttachment struct {
	Overlay
	// EndpointID is what the API calls it.
	EndpointID string
	// Interface is the device's name inside the container.
	Interface string
	MAC       string
	// Gateways are the network's, one for each family.
	Gateways []netip.Addr `json:",omitempty"`
}

// OverlayEndpointID returns the API's ID for the endpoint of a task, or of a standalone
// container, on a network of the swarm.
func OverlayEndpointID(task, network string) string {
	sum := sha256.Sum256([]byte("endpoint " + task + " " + network))
	return hex.EncodeToString(sum[:])
}

// OverlayMAC returns the hardware address for the addresses of an endpoint on a network of
// the swarm: 02:42 and the IPv4 address, or the end of the first address if there is no
// IPv4; nil without an address.
func OverlayMAC(addrs []netip.Addr) net.HardwareAddr {
	if len(addrs) == 0 {
		return nil
	}
	of := addrs[0]
	if i := slices.IndexFunc(addrs, netip.Addr.Is4); i >= 0 {
		of = addrs[i]
	}
	b := of.AsSlice()
	return append(net.HardwareAddr{0x02, 0x42}, b[len(b)-4:]...)
}

// Clone is a copy that shares nothing with o.
func (o Overlay) Clone() Overlay {
	o.Addresses, o.Aliases, o.Ports = slices.Clone(o.Addresses), slices.Clone(o.Aliases), slices.Clone(o.Ports)
	o.OwnNames = slices.Clone(o.OwnNames)
	o.Options = maps.Clone(o.Options)
	return o
}

// Clone is a copy that shares nothing with e.
func (e Endpoint) Clone() Endpoint {
	e.Ports, e.Overlays, e.Locals = slices.Clone(e.Ports), cloneAll(e.Overlays), cloneAll(e.Locals)
	if e.DNS != nil {
		d := *e.DNS
		d.Nameservers, d.Search, d.Options = slices.Clone(d.Nameservers), slices.Clone(d.Search), slices.Clone(d.Options)
		d.Links = maps.Clone(d.Links)
		e.DNS = &d
	}
	return e
}

// Clone is a copy that shares nothing with a.
func (a Attachment) Clone() Attachment {
	a.Endpoint, a.Devices = a.Endpoint.Clone(), cloneAll(a.Devices)
	a.Nameserver, a.Ports6 = slices.Clone(a.Nameserver), slices.Clone(a.Ports6)
	a.Overlays = slices.Clone(a.Overlays)
	for i := range a.Overlays {
		a.Overlays[i].Overlay = a.Overlays[i].Clone()
		a.Overlays[i].Gateways = slices.Clone(a.Overlays[i].Gateways)
	}
	return a
}
