package object

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/swarm"
)

// MaxVNI is the highest VXLAN ID.
const MaxVNI = 1<<24 - 1

// The limits of a network's MTU: the minimum of IPv4 and of IPv6, and the maximum
// of a device.
const (
	minMTU, minMTUv6 = 68, 1280
	maxMTU           = 65535
)

// ValidateNetwork returns an error if a new network is not valid by itself. It
// does not check it against the swarm's state.
func ValidateNetwork(n *Network) error {
	if err := dnsName(n.Spec.Name); err != nil {
		return err
	}
	if err := CheckLimits(struct {
		swarm.NetworkSpec
		Auxiliary map[string]netip.Addr
	}{n.Spec, n.Auxiliary}, nil); err != nil {
		return err
	}
	switch {
	case n.Spec.Ingress && n.Spec.Attachable:
		return invalid("ingress network cannot be attachable")
	case n.Spec.Ingress && n.Spec.Internal:
		return invalid("ingress network cannot be internal")
	}
	if o := n.Spec.IPAMOptions; o != nil {
		for i, c := range o.Configs {
			if err := validateSubnet(c, o.Configs[:i]); err != nil {
				return err
			}
		}
	}
	if err := validateAuxiliary(n); err != nil {
		return err
	}
	return networkOptions(n)
}

// validateSubnet checks a subnet, also against those before it.
func validateSubnet(c swarm.IPAMConfig, before []swarm.IPAMConfig) error {
	s := c.Subnet
	switch {
	case !s.IsValid():
		return invalid("ipam configuration: every range and gateway needs a subnet")
	case s.Addr().Is4In6():
		return invalid("ipam configuration: invalid subnet %s", s)
	case s != s.Masked():
		return invalid("invalid subnet %s: it should be %s", s, s.Masked())
	case s.Bits() > s.Addr().BitLen()-2:
		return invalid("invalid subnet %s: it has fewer than four addresses", s)
	case c.Range.IsValid() && (c.Range.Bits() < s.Bits() || !s.Contains(c.Range.Addr())):
		return invalid("ipam configuration: subnet %s does not contain range %s", s, c.Range)
	case c.Range.IsValid() && c.Range != c.Range.Masked():
		return invalid("invalid ip-range %s: it should be %s", c.Range, c.Range.Masked())
	case c.Gateway.IsValid() && !hostOf(s, c.Gateway):
		return invalid("ipam configuration: subnet %s does not contain gateway %s", s, c.Gateway)
	}
	for _, other := range before {
		if other.Subnet.Overlaps(s) {
			return invalid("subnets %s and %s overlap", other.Subnet, s)
		}
	}
	return nil
}

// hostOf reports whether a host in the subnet can have the address: it is neither
// the subnet's own address nor the IPv4 broadcast address.
func hostOf(s netip.Prefix, a netip.Addr) bool {
	broadcast := s.Addr().Is4() && (!a.Next().IsValid() || !s.Contains(a.Next()))
	return s.Contains(a) && a != s.Masked().Addr() && !broadcast
}

func validateAuxiliary(n *Network) error {
	taken := map[netip.Addr]string{}
	for _, name := range slices.Sorted(maps.Keys(n.Auxiliary)) {
		a, in := n.Auxiliary[name], false
		if n.Spec.IPAMOptions != nil {
			for _, c := range n.Spec.IPAMOptions.Configs {
				in = in || hostOf(c.Subnet, a)
				if c.Gateway == a {
					return invalid("auxiliary address %s is the gateway's address", a)
				}
			}
		}
		if !in {
			return invalid("no matching subnet for aux-address %s", a)
		}
		if other, ok := taken[a]; ok {
			return invalid("auxiliary addresses %s and %s are the same", other, name)
		}
		taken[a] = name
	}
	return nil
}

// reserved reports whether an option's name is one of Docker's: a single word, or
// below com.docker. Unknown ones of these are refused, so that a misspelt
// "encrypted" or an option of bridge networks does not go unnoticed. Options of
// other programs are kept for them to read.
func reserved(option string) bool {
	return !strings.Contains(option, ".") || strings.HasPrefix(option, "com.docker.")
}

// networkOptions refuses options that would have no effect.
func networkOptions(n *Network) error {
	if d := n.Spec.DriverConfiguration; d != nil {
		for _, name := range slices.Sorted(maps.Keys(d.Options)) {
			if reserved(name) && name != OptionEncrypted && name != OptionMTU && name != OptionVNI {
				return invalid("unknown option %q of an overlay network: the supported options are %s, %s and %s", name, OptionEncrypted, OptionMTU, OptionVNI)
			}
		}
	}
	if o := n.Spec.IPAMOptions; o != nil {
		for _, name := range slices.Sorted(maps.Keys(o.Driver.Options)) {
			if reserved(name) && (name != optionSerial || o.Driver.Options[name] != "true") {
				return invalid("unknown option %q of the default IPAM driver: it has none", name)
			}
		}
	}
	if _, _, err := n.WantedVNI(); err != nil {
		return err
	}
	text, ok := n.Option(OptionMTU)
	if !ok {
		return nil
	}
	least := minMTU
	if n.Spec.IPv6Enabled {
		least = minMTUv6
	}
	if mtu, err := strconv.Atoi(text); err != nil || mtu < least || mtu > maxMTU {
		return invalid("invalid MTU %q: must be a number from %d to %d", text, least, maxMTU)
	}
	return nil
}

// WantedVNI returns the VXLAN ID that the user requests, if any. Docker accepts
// one for each subnet; a network here needs one, so the first counts.
func (n *Network) WantedVNI() (vni uint32, ok bool, err error) {
	text, _ := n.Option(OptionVNI)
	if text == "" {
		return 0, false, nil
	}
	for i, one := range strings.Split(text, ",") {
		v, err := strconv.ParseUint(strings.TrimSpace(one), 10, 32)
		if err != nil || v == 0 || v > MaxVNI {
			return 0, false, invalid("VXLAN ID %q is not a number from 1 to %d", one, MaxVNI)
		}
		if i == 0 {
			vni = uint32(v)
		}
	}
	return vni, true, nil
}
