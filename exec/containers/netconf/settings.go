package netconf

import (
	"cmp"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"skep/exec/containers/record"
	"skep/net/endpoint"
)

// Settings describes the container's endpoints and published ports.
func (nc *Connector) Settings(c record.Live, r *record.Container) *container.NetworkSettings {
	s := &container.NetworkSettings{Ports: network.PortMap{}, Networks: map[string]*network.EndpointSettings{}}
	for p := range r.Config.ExposedPorts {
		s.Ports[p] = nil
	}
	mode := r.Host.NetworkMode
	if mode.IsContainer() {
		return s
	}
	at, ok := nc.Networks.Attachment(r.ID)
	if runsOnHost := mode.IsHost() && ok; runsOnHost || record.Exclusive(mode) && !r.Disconnected {
		s.Networks[string(mode)] = &network.EndpointSettings{NetworkID: at.NetworkID, EndpointID: at.EndpointID}
	}
	for _, n := range nc.networksOf(r) {
		if n.local != nil {
			s.Networks[n.local.Name] = n.describe(r, at)
		}
	}
	nc.fillOverlays(s, c, r, at)
	if !ok {
		return s
	}
	s.SandboxID, s.SandboxKey = r.ID, at.Namespace
	for _, p := range at.Published() {
		port, ok := network.PortFrom(p.Container, p.Protocol)
		if !ok {
			continue
		}
		s.Ports[port] = append(s.Ports[port], network.PortBinding{HostIP: hostIP(p), HostPort: strconv.Itoa(int(p.Host))})
	}
	return s
}

// fillOverlays adds the networks of the swarm: those that the container is on, or else
// those of its last run, or of its next one.
func (nc *Connector) fillOverlays(s *container.NetworkSettings, c record.Live, r *record.Container, at endpoint.Attachment) {
	overlays, wanted := at.Overlays, nc.SwarmNetworks(r)
	if len(overlays) == 0 {
		overlays = formerOverlays(c, r, wanted)
	}
	for i, o := range overlays {
		ep := overlaySettings(r, o)
		if j := slices.IndexFunc(wanted, func(name string) bool { return isNetwork(o.Overlay, name) }); j >= 0 && i >= len(r.Extra.Overlays) {
			q := r.EndpointSettings(wanted[j]).Copy()
			ep.IPAMConfig, ep.Links = q.IPAMConfig, q.Links
		}
		// As in Docker, the addresses that the managers gave a task count as requested.
		if ofTask := i < len(r.Extra.Overlays); ofTask && len(o.Addresses) > 0 {
			ep.IPAMConfig = &network.EndpointIPAMConfig{IPv4Address: ep.IPAddress, IPv6Address: ep.GlobalIPv6Address}
		}
		s.Networks[cmp.Or(o.Name, o.Network)] = ep
	}
}

// formerOverlays returns the overlays of the container's last run, or else of its next one,
// without addresses. Their order is that of a running container's.
func formerOverlays(c record.Live, r *record.Container, wanted []string) []endpoint.OverlayAttachment {
	last := c.Status().Overlays
	if len(last) == 0 {
		last = slices.Clone(r.Extra.Overlays)
		for _, name := range wanted {
			s := r.EndpointSettings(name)
			last = append(last, endpoint.Overlay{Name: name, Aliases: s.Aliases, Options: s.DriverOpts})
		}
	}
	var out []endpoint.OverlayAttachment
	for _, o := range last {
		out = append(out, endpoint.OverlayAttachment{Overlay: endpoint.Overlay{Network: o.Network, Name: o.Name, Aliases: o.Aliases, Options: o.Options}})
	}
	return out
}

// OverlaysOf returns the overlays of an attachment.
func OverlaysOf(at endpoint.Attachment) []endpoint.Overlay {
	var overlays []endpoint.Overlay
	for _, o := range at.Overlays {
		overlays = append(overlays, o.Overlay)
	}
	return overlays
}

func overlaySettings(r *record.Container, o endpoint.OverlayAttachment) *network.EndpointSettings {
	ep := &network.EndpointSettings{
		NetworkID: o.Network, EndpointID: o.EndpointID, MacAddress: hardwareAddr(o.MAC),
		Aliases: slices.Clone(o.Aliases), DNSNames: dnsNames(r, o.Aliases), DriverOpts: maps.Clone(o.Options),
	}
	fillAddresses(ep, o.Addresses, o.Gateways)
	return ep
}

func fillAddresses(ep *network.EndpointSettings, addresses []netip.Prefix, gateways []netip.Addr) {
	for _, p := range addresses {
		if p.Addr().Is4() {
			ep.IPAddress, ep.IPPrefixLen = p.Addr(), p.Bits()
		} else {
			ep.GlobalIPv6Address, ep.GlobalIPv6PrefixLen = p.Addr(), p.Bits()
		}
	}
	for _, gw := range gateways {
		if gw.Is4() {
			ep.Gateway = gw
		} else {
			ep.IPv6Gateway = gw
		}
	}
}

// dnsNames returns the names by which other containers find this one.
func dnsNames(r *record.Container, aliases []string) []string {
	var names []string
	for _, n := range append([]string{r.Name, r.ID[:12]}, aliases...) {
		if !slices.Contains(names, n) {
			names = append(names, n)
		}
	}
	return names
}

func hardwareAddr(text string) network.HardwareAddr {
	mac, err := net.ParseMAC(text)
	if err != nil {
		return nil
	}
	return network.HardwareAddr(mac)
}

func hostIP(p endpoint.Port) netip.Addr {
	if ip, err := netip.ParseAddr(p.HostIP); err == nil {
		return ip
	}
	return netip.IPv4Unspecified()
}
