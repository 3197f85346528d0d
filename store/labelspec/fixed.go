package labelspec

import (
	"fmt"
	"net/netip"
)

// FixedAddresses returns the fixed IP addresses in the driver options that a service has for one network: at most one of
// IPv4, and one of IPv6.
func FixedAddresses(options map[string]string) (list []netip.Addr, _ error) {
	families := []struct {
		key, example string
		inFamily     func(netip.Addr) bool
	}{
		{key: FixedIPv4, example: "172.28.0.5", inFamily: netip.Addr.Is4},
		{key: FixedIPv6, example: "fd00::5", inFamily: netip.Addr.Is6},
	}
	for _, option := range families {
		value, given := options[option.key]
		if !given {
			continue
		}
		a, err := netip.ParseAddr(value)
		if err != nil || !option.inFamily(a) || a.Is4In6() || a.Zone() != "" {
			return nil, fmt.Errorf("%s: %w", option.key, wrong(value, "an address such as "+option.example))
		}
		list = append(list, a)
	}
	return list, nil
}

// ReservedAddresses returns the addresses in the label [Reserved] of a network.
func ReservedAddresses(labels map[string]string) ([]netip.Addr, error) {
	list, err := appendList(nil, labels[Reserved], netip.ParseAddr)
	if err != nil {
		return nil, fmt.Errorf("label %s: expected comma-separated IP addresses: %w", Reserved, err)
	}
	return list, nil
}
