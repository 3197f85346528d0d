package compose

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/docker/cli/cli/compose/types"

	"skep/store/labelspec"
)

// Compose can give a container a fixed address, with ipv4_address or ipv6_address, but docker stack deploy drops
// those keys. This file turns each into a driver option of the service's network attachment, which Skep obeys. It
// also lists the address in a label of the network, so that no other service is given it first.

// addresses translates the fixed addresses of a stack.
type addresses struct {
	*report
	networks  map[string]types.NetworkConfig
	isProject bool
	// taken has the addresses that services ask for, as "NETWORK ADDRESS".
	taken map[string]bool
}

// fixAddresses translates the fixed addresses of a service on all its networks.
func (r addresses) fixAddresses(s *types.ServiceConfig) {
	for _, name := range sortedKeys(s.Networks) {
		n := s.Networks[name]
		at := keyPath{"services", s.Name, "networks", name}
		if n == nil {
			continue
		}
		r.fixAddress(s, name, labelspec.FixedIPv4, n.Ipv4Address, at.to("ipv4_address"))
		r.fixAddress(s, name, labelspec.FixedIPv6, n.Ipv6Address, at.to("ipv6_address"))
		n.Ipv4Address, n.Ipv6Address = "", ""
	}
}

// fixAddress sets the driver option for one address, or reports why that is not possible. at is the key's position
// in the file, for messages.
func (r addresses) fixAddress(s *types.ServiceConfig, network, option, value string, at keyPath) {
	if value == "" {
		return
	}
	const instead = ": remove it, and let other services connect by the service's name"
	options := map[string]string{option: value}
	list, err := labelspec.FixedAddresses(options)
	switch {
	case !r.isProject:
		r.warnIgnored(at, howToSwitch)
	case err != nil:
		r.fail(at, "%.100q is not a valid address for this key", value)
	case !HasOneTask(s) || startsFirst(s):
		r.rejectInProject(at, "the service has more than one task at a time"+instead)
	default:
		r.reserve(network, list[0], at)
		maps.Copy(options, s.Networks[network].DriverOpts)
		s.Networks[network].DriverOpts = options
	}
}

// reserve checks an address against the network's subnets, and adds it to the network's label of reserved addresses.
// Otherwise a service that is created earlier could be given it.
func (r addresses) reserve(name string, a netip.Addr, at keyPath) {
	n := r.networks[name]
	if n.External.External {
		return // the swarm checks the address against it
	}
	var subnet netip.Prefix
	for _, pool := range n.Ipam.Config {
		if p, err := netip.ParsePrefix(pool.Subnet); err == nil && p.Contains(a) {
			subnet = p.Masked()
		}
	}
	reserved, _ := labelspec.List(n.Labels[labelspec.Reserved]) // the swarm refuses a wrong list
	switch {
	case !subnet.IsValid():
		r.rejectInProject(at, "networks."+name+".ipam.config has no subnet with that address")
	case a == subnet.Addr() || a == subnet.Addr().Next():
		r.rejectInProject(at, "the first two addresses of a subnet are reserved for the network: choose another")
	case r.taken[name+" "+a.String()]:
		r.rejectInProject(at, "another service has that address")
	default:
		r.taken[name+" "+a.String()] = true
		setLabel(&n.Labels, labelspec.Reserved, joined(unique(slices.Sorted(slices.Values(append(reserved, a.String()))))))
		r.networks[name] = n
	}
}
