package guestagent

import (
	"net"
	"net/netip"

	"skep/net/link"
)

// interfaces describes those of the names that exist.
func interfaces(names []string) ([]object, error) {
	all := []object{}
	for _, name := range names {
		i, err := link.List(func() (*net.Interface, error) { return net.InterfaceByName(name) })
		if err != nil {
			continue
		}
		found, err := i.Addrs()
		if err != nil {
			return nil, err
		}
		described := object{"name": name, "ip-addresses": addresses(found)}
		if len(i.HardwareAddr) > 0 {
			described["hardware-address"] = i.HardwareAddr.String()
		}
		all = append(all, described)
	}
	return all, nil
}

func addresses(found []net.Addr) []object {
	all := []object{}
	for _, a := range found {
		p, err := netip.ParsePrefix(a.String())
		if err != nil {
			continue
		}
		family := "ipv6"
		if p.Addr().Is4() {
			family = "ipv4"
		}
		all = append(all, object{"ip-address": p.Addr().String(), "ip-address-type": family, "prefix": p.Bits()})
	}
	return all
}
