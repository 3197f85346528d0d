package labelspec

import (
	"fmt"
	"net/netip"
)

// FixedAddresses returns the addresses that a service's options on a network ask for.
func FixedAddresses(options map[string]string) (list []netip.Addr, _ error) {
	for _, option := range []struct {
		key, example string
		is           func(netip.Addr) bool
	}{{FixedIPv4, "172.28.0.5", netip.Addr.Is4}, {FixedIPv6, "fd00::5", netip.Addr.Is6}} {
		value, given := options[option.key]
		if !given {
			continue
		}
		a, err := netip.ParseAddr(value)
		if err != nil || !option.is(a) || a.Is4In6() || a.Zone() != "" {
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
		return nil, fmt.Errorf("label %s: want IP addresses between commas: %w", Reserved, err)
	}
	return list, nil
}
