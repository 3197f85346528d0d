package netconf

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"skep/exec/containers/record"
	"skep/net/endpoint"
	"skep/store/errkind"
)

// CheckNew checks the networks and links of a new container. One that has the
// default mode, and settings only for other networks, is only on those.
func (nc *Connector) CheckNew(r *record.Container) error {
	mode := r.Host.NetworkMode
	for ref := range r.Endpoints() {
		if own := container.NetworkMode(ref); own != mode && !userDefined(own) && (record.Exclusive(own) || record.Exclusive(mode)) {
			return invalid("conflicting options: network %s and the network mode %s", ref, mode)
		}
	}
	if s := r.Endpoints()[string(mode)]; s != nil && record.Exclusive(mode) {
		if err := checkSettings(string(mode), s, "--ip", "--ip6", "--network-alias", "--link", "--mac-address", "--link-local-ip", "driver-opt", "gw-priority"); err != nil {
			return err
		}
	}
	_, named := r.Endpoints()[network.NetworkBridge]
	if all := nc.networksOf(r); mode.IsBridge() && !named && len(all) > 1 && len(all[0].refs) == 1 {
		r.Host.NetworkMode = container.NetworkMode(all[1].refs[0])
	}
	if _, err := publishedPorts(r); err != nil {
		return err
	}
	if err := nc.checkNetworks(r); err != nil {
		return err
	}
	return nc.resolveLinks(r)
}

// checkNetworks rejects networks that the container cannot be on, and their settings.
func (nc *Connector) checkNetworks(r *record.Container) error {
	for _, c := range nc.networksOf(r) {
		if err := c.check(); err != nil {
			return err
		}
		if c.local == nil && nc.StandaloneAttachments == nil {
			return errkind.Errorf(errdefs.ErrNotFound, "network %s not found", c.refs[0])
		}
		if record.Exclusive(r.Host.NetworkMode) {
			return invalid("conflicting options: cannot attach both user-defined and non-user-defined network-modes")
		}
	}
	return nil
}

// check rejects settings that a network does not have. It accepts all that inspect returns:
// clients send that back when they replace a container.
func (c chosenNetwork) check() error {
	if err := endpoint.Options(c.settings.DriverOpts).CheckValues(); err != nil {
		return invalid("invalid config for network %s: %w", c.refs[0], err)
	}
	var lacks []string
	switch {
	case c.local == nil:
		return checkSettings(c.refs[0], c.settings, "--mac-address", "--link-local-ip", "gw-priority")
	case c.local.ConfigOnly:
		return errkind.Errorf(errdefs.ErrPermissionDenied, "network %[1]s only holds a configuration: create a network with --config-from %[1]s", c.local.Name)
	case c.isDefaultBridge():
		lacks = []string{"--ip", "--ip6", "--network-alias"}
	case c.local.Driver == "ipvlan" && len(c.settings.MacAddress) > 0:
		return invalid("--mac-address: containers on the ipvlan network %s share the MAC address of its parent interface", c.local.Name)
	}
	if err := checkSettings(c.local.Name, c.settings, lacks...); err != nil {
		return err
	}
	if err := checkValues(c.local, c.settings); err != nil {
		return invalid("invalid config for network %s: %w", c.local.Name, err)
	}
	return nil
}

// checkSettings rejects the settings that a network lacks, which are named by their flags.
func checkSettings(name string, s *network.EndpointSettings, lacks ...string) error {
	ipam := cmp.Or(s.IPAMConfig, &network.EndpointIPAMConfig{})
	requested := map[string]bool{
		"--ip": ipam.IPv4Address.IsValid(), "--ip6": ipam.IPv6Address.IsValid(), "--link-local-ip": len(ipam.LinkLocalIPs) > 0,
		"--network-alias": len(s.Aliases) > 0, "--link": len(s.Links) > 0, "driver-opt": len(s.DriverOpts) > 0,
		"--mac-address": len(s.MacAddress) > 0 && !generatedMAC(s.MacAddress), "gw-priority": s.GwPriority != 0,
	}
	for _, flag := range lacks {
		if requested[flag] {
			return errkind.Errorf(errdefs.ErrNotImplemented, "%s is not supported on network %s: use a user-defined bridge network", flag, name)
		}
	}
	return nil
}

// checkValues rejects addresses that cannot be set on a network of this node.
func checkValues(n *network.Network, s *network.EndpointSettings) error {
	ipam := cmp.Or(s.IPAMConfig, &network.EndpointIPAMConfig{})
	if ipam.IPv4Address.Unmap().Is6() || ipam.IPv6Address.Unmap().Is4() {
		return errors.New("--ip requires an IPv4 address, and --ip6 an IPv6 address")
	}
	for _, a := range wantedAddresses(s) {
		if !slices.ContainsFunc(n.IPAM.Config, func(c network.IPAMConfig) bool { return c.Subnet.Contains(a) }) {
			return fmt.Errorf("no configured subnet contains IP address %s", a)
		}
	}
	for _, a := range ipam.LinkLocalIPs {
		if !a.IsLinkLocalUnicast() {
			return fmt.Errorf("link-local address %s is not in 169.254.0.0/16 or fe80::/10", a)
		}
	}
	if mac := s.MacAddress; len(mac) > 0 && (len(mac) != 6 || mac[0]&1 != 0) {
		return fmt.Errorf("MAC address %s is not a unicast address of six bytes", mac)
	}
	return nil
}

// generatedMAC reports whether a hardware address was made from an IP address. Clients that
// replace a container send the old one's.
func generatedMAC(mac network.HardwareAddr) bool {
	return len(mac) == 6 && mac[0] == 0x02 && mac[1] == 0x42
}

// Warnings names the settings of a new container that have no effect, and that clients
// of Docker send all the same.
func (nc *Connector) Warnings(r *record.Container) (warnings []string) {
	for ref := range r.Endpoints() {
		s := r.EndpointSettings(ref)
		if len(s.MacAddress) > 0 && nc.findLocal(ref) == nil {
			warnings = append(warnings, fmt.Sprintf("The MAC address %s was ignored on network %s: a container's MAC address there is derived from its IP address.", s.MacAddress, ref))
		}
		if err := endpoint.Options(s.DriverOpts).CheckKeys(); err != nil {
			warnings = append(warnings, fmt.Sprintf("On network %s, %v.", ref, err))
		}
	}
	all := nc.networksOf(r)
	publishes := func(c chosenNetwork) bool {
		return c.local == nil || c.isDefaultBridge() || c.local.Driver == "bridge" && !c.local.Internal
	}
	if len(r.Host.PortBindings) > 0 && len(all) > 0 && !slices.ContainsFunc(all, publishes) {
		warnings = append(warnings, "Ports are published only while the container is on a bridge network that is not internal.")
	}
	if len(r.Private) > 0 {
		warnings = append(warnings, "the container "+r.Private.Explain(r.Config.Labels))
	}
	return warnings
}
