package nodefile

import (
	"net"
	"net/netip"
	"slices"

	"skep/admin/config"
)

// moved helps a client to confirm a change that takes away the address through which it has come. local is
// that address. moved returns it, and the addresses at which the node may listen afterwards, as in
// DOCKER_HOST. Both are empty if the address stays.
func moved(local string, before, after *config.Config) (from string, to []string) {
	at, err := netip.ParseAddrPort(local)
	if err != nil {
		return "", nil
	}
	at = netip.AddrPortFrom(at.Addr().Unmap(), at.Port())
	// A listener on all addresses may be reached at the present one, which DHCP may give again. If that is
	// not among the fixed addresses of the new file, it may also be reached at those that are new.
	hosts := []netip.Addr{at.Addr()}
	had := fixedAddresses(before)
	has := fixedAddresses(after)
	if !slices.Contains(has, at.Addr()) {
		hosts = append(hosts, slices.DeleteFunc(has, func(a netip.Addr) bool { return slices.Contains(had, a) })...)
	}
	for _, l := range after.Admin.Listen {
		host, port, err := net.SplitHostPort(l.Address)
		if l.Network != "tcp" || err != nil {
			continue
		}
		candidates := hosts
		if own, err := netip.ParseAddr(host); err == nil && !own.IsUnspecified() {
			candidates = []netip.Addr{own}
		}
		for _, a := range candidates {
			if address := net.JoinHostPort(a.String(), port); address != at.String() {
				to = append(to, "tcp://"+address)
			} else if len(hosts) == 1 {
				return "", nil // the node still listens where the client is
			}
		}
	}
	if len(to) == 0 {
		return "", nil
	}
	return "tcp://" + at.String(), to
}

func fixedAddresses(c *config.Config) (all []netip.Addr) {
	for _, i := range c.Network.Interfaces {
		for _, p := range i.Addresses {
			all = append(all, p.Addr())
		}
	}
	return all
}
