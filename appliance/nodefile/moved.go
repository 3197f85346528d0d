package nodefile

import (
	"net"
	"net/netip"
	"slices"

	"skep/admin/config"
)

// moved returns the tcp addresses at which a client may find the node after a change, if the
// change takes away the one that it has used. Both results are as in DOCKER_HOST.
func moved(local string, before, after *config.Config) (from string, to []string) {
	at, err := netip.ParseAddrPort(local)
	if err != nil {
		return "", nil
	}
	at = netip.AddrPortFrom(at.Addr().Unmap(), at.Port())
	hosts := []netip.Addr{at.Addr()}
	if had, has := fixedAddresses(before), fixedAddresses(after); !slices.Contains(has, at.Addr()) {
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
				return "", nil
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
