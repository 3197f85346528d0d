package netconf

import (
	"cmp"
	"net"
	"net/netip"
	"slices"

	"github.com/moby/moby/api/types/network"

	"skep/exec/containers/record"
	"skep/net/endpoint"
)

// LocalNetworks knows the default bridge and the networks that users created on this node.
type LocalNetworks interface {
	// FindNetwork finds one by its name or ID.
	FindNetwork(ref string) (network.Network, bool)
}

// chosenNetwork is a network that a user chose for a container.
type chosenNetwork struct {
	// refs are the names or IDs that the record has for it.
	refs     []string
	settings *network.EndpointSettings // never nil
	// local is nil if this node has no such network: then it may be one of the swarm.
	local *network.Network
}

// findLocal returns a network of this node, or nil.
func (nc *Connector) findLocal(ref string) *network.Network {
	if ref == network.NetworkDefault {
		ref = network.NetworkBridge
	}
	if nc.LocalNetworks != nil {
		if n, ok := nc.LocalNetworks.FindNetwork(ref); ok {
			return &n
		}
	} else if ref == network.NetworkBridge {
		return &network.Network{ID: ref, Name: ref}
	}
	return nil
}

// networksOf returns the networks that the record names. A local one is listed once, even if
// the user gave both its name and its ID.
func (nc *Connector) networksOf(r *record.Container) (list []chosenNetwork) {
	for _, ref := range r.NetworkRefs() {
		n := nc.findLocal(ref)
		if i := slices.IndexFunc(list, func(c chosenNetwork) bool { return c.is(n) }); i >= 0 {
			list[i].refs, list[i].settings = append(list[i].refs, ref), cmp.Or(r.Endpoints()[ref], list[i].settings)
			continue
		}
		list = append(list, chosenNetwork{[]string{ref}, r.EndpointSettings(ref), n})
	}
	return list
}

func (c chosenNetwork) is(n *network.Network) bool {
	return n != nil && c.local != nil && c.local.ID == n.ID
}

func (c chosenNetwork) isDefaultBridge() bool {
	return c.local != nil && c.local.Name == network.NetworkBridge
}

// request returns what the container is to have on a network of this node.
func (c chosenNetwork) request(r *record.Container) endpoint.Local {
	s, options := c.settings, endpoint.Options(c.settings.DriverOpts)
	l := endpoint.Local{
		Network: c.local.ID, Name: c.local.Name, Internal: c.local.Internal, Addresses: wantedAddresses(s),
		MAC: net.HardwareAddr(s.MacAddress).String(), Interface: options.Interface(), Sysctls: options.Sysctls(), Priority: s.GwPriority,
	}
	if c.local.EnableIPv6 && r.DisablesIPv6() {
		l.Sysctls = append(l.Sysctls, endpoint.DisableIPv6)
	}
	if s.IPAMConfig != nil {
		l.LinkLocal = s.IPAMConfig.LinkLocalIPs
	}
	if l.UserDefined() {
		for _, name := range slices.Concat([]string{r.Name}, s.Aliases, []string{r.ID[:12], r.Config.Hostname}) {
			if name != "" && !slices.Contains(l.DNSNames, name) {
				l.DNSNames = append(l.DNSNames, name)
			}
		}
	}
	return l
}

// wantedAddresses returns the addresses that the user chose.
func wantedAddresses(s *network.EndpointSettings) (list []netip.Addr) {
	if s.IPAMConfig == nil {
		return nil
	}
	for _, a := range []netip.Addr{s.IPAMConfig.IPv4Address, s.IPAMConfig.IPv6Address} {
		if a.IsValid() {
			list = append(list, a.Unmap())
		}
	}
	return list
}

// describe returns the container's endpoint on a network of this node, as the API shows it.
func (c chosenNetwork) describe(r *record.Container, at endpoint.Attachment) *network.EndpointSettings {
	s := c.settings.Copy()
	ep := &network.EndpointSettings{
		IPAMConfig: s.IPAMConfig, Links: s.Links, Aliases: s.Aliases, DriverOpts: s.DriverOpts, GwPriority: s.GwPriority,
		MacAddress: s.MacAddress, NetworkID: c.local.ID, DNSNames: c.request(r).DNSNames,
	}
	if d, ok := at.DeviceOn(c.local.ID); ok {
		ep.EndpointID, ep.MacAddress = d.EndpointID, hardwareAddr(d.MAC)
		fillAddresses(ep, d.Addresses, d.Gateways)
	}
	return ep
}
