package rights

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
)

const (
	otherNamespace = "a namespace of another container"
	hostInterface  = "a network on an interface of the host"
	// minPrefix is the length from which a node takes a prefix of an ID for a network.
	minPrefix = 8
)

// Join decides on the networks of a container, given by their names, their IDs or as network modes.
func Join(refs []string, o Objects) (string, error) {
	var named []string
	for _, ref := range refs {
		mode := container.NetworkMode(ref)
		isBuiltIn := mode.IsDefault() || mode.IsBridge() || mode.IsNone()
		switch {
		case mode.IsHost():
			return hostNamespace, nil
		case mode.IsContainer():
			return otherNamespace, nil
		case ref != "" && !isBuiltIn:
			named = append(named, ref)
		}
	}
	if len(named) == 0 {
		return "", nil
	}
	all, err := o.Networks()
	for _, n := range all {
		is := func(ref string) bool {
			byID := len(ref) >= minPrefix && strings.HasPrefix(n.ID, ref)
			return ref == n.Name || byID
		}
		switch {
		case n.Driver == "host" && slices.ContainsFunc(named, is):
			return hostNamespace, nil
		case onInterface(n.Driver) && slices.ContainsFunc(named, is):
			return hostInterface, nil
		}
	}
	return "", err
}

func onInterface(driver string) bool { return driver == "macvlan" || driver == "ipvlan" }

// Network decides on a new network of one node.
func Network(req network.CreateRequest, o Objects) (string, error) {
	var subnets []network.IPAMConfig
	if req.IPAM != nil {
		subnets = req.IPAM.Config
	}
	if onInterface(req.Driver) {
		return hostInterface, nil
	}
	inherits := req.ConfigFrom != nil && req.ConfigFrom.Network != ""
	if what := bridge(req.Options, subnets); what != "" || !inherits {
		return what, nil
	}
	all, err := o.Networks()
	for _, n := range all {
		if ref := req.ConfigFrom.Network; ref == n.Name || ref == n.ID {
			if what := bridge(n.Options, n.IPAM.Config); what != "" {
				return what + ", which network " + n.Name + " has,", nil
			}
		}
	}
	return "", err
}

// bridge decides on the settings of a bridge. It takes the host's traffic to its subnet, and
// firewalls trust interfaces by their names.
func bridge(options map[string]string, subnets []network.IPAMConfig) string {
	switch {
	case options["com.docker.network.bridge.name"] != "":
		return "setting the name of a bridge"
	case options["com.docker.network.host_ipv4"]+options["com.docker.network.host_ipv6"] != "":
		return "setting a network's source address"
	case slices.ContainsFunc(subnets, func(c network.IPAMConfig) bool { return c.Subnet.IsValid() && !private(c.Subnet) }):
		return "a subnet that is not private"
	}
	return ""
}

// private reports whether a whole subnet is in the blocks of RFC 1918 or RFC 4193.
func private(subnet netip.Prefix) bool {
	return slices.ContainsFunc([]string{"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "fc00::/7"}, func(text string) bool {
		block := netip.MustParsePrefix(text)
		return block.Contains(subnet.Addr()) && block.Bits() <= subnet.Bits()
	})
}
