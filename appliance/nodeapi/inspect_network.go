package nodeapi

import (
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/vishvananda/netlink"

	"skep/admin/api"
	"skep/net/link"
)

// Network returns the machine's network, without the interfaces for which own returns true.
func Network(own func(name string) bool) (n api.Network, err error) {
	links, err := link.List(netlink.LinkList)
	if err != nil {
		return n, err
	}
	names := map[int]string{}
	for _, l := range links {
		names[l.Attrs().Index] = l.Attrs().Name
	}
	for _, l := range links {
		a := l.Attrs()
		if own(a.Name) || own(names[a.MasterIndex]) {
			continue
		}
		i := api.Interface{Name: a.Name, MAC: mac(a), Driver: driver(l), State: state(a), MTU: a.MTU, Bond: names[a.MasterIndex]}
		addresses, _ := link.List(func() ([]netlink.Addr, error) { return netlink.AddrList(l, netlink.FAMILY_ALL) }) // the interface may be gone
		for _, address := range addresses {
			i.Addresses = append(i.Addresses, link.Prefix(address.IPNet))
		}
		n.Interfaces = append(n.Interfaces, i)
		routes, _ := link.List(func() ([]netlink.Route, error) { return netlink.RouteList(l, netlink.FAMILY_ALL) })
		for _, r := range routes {
			if to := link.Prefix(r.Dst); !to.Addr().IsLinkLocalUnicast() || to.Addr().Is4() {
				via, _ := netip.AddrFromSlice(r.Gw)
				n.Routes = append(n.Routes, api.NetworkRoute{To: to, Via: via.Unmap(), Interface: a.Name, Metric: r.Priority})
			}
		}
	}
	n.DNS, n.Search = Resolver()
	return n, nil
}

// mac returns a card's own address, also while a bond gives it another.
func mac(a *netlink.LinkAttrs) string {
	if member, ok := a.Slave.(*netlink.BondSlave); ok && len(member.PermHardwareAddr) > 0 {
		return member.PermHardwareAddr.String()
	}
	return a.HardwareAddr.String()
}

func driver(l netlink.Link) string {
	if path, err := os.Readlink(filepath.Join("/sys/class/net", l.Attrs().Name, "device/driver")); err == nil {
		return filepath.Base(path)
	}
	return strings.TrimPrefix(l.Type(), "device")
}

func state(a *netlink.LinkAttrs) string {
	switch {
	case a.Flags&net.FlagUp == 0:
		return "down"
	case a.Flags&net.FlagRunning == 0:
		return "no carrier"
	}
	return "up"
}

// Resolver returns the name servers and the search domains of the node's resolv.conf.
func Resolver() (servers, search []string) {
	text, _ := os.ReadFile("/etc/resolv.conf") // then there are none
	for line := range strings.Lines(string(text)) {
		switch f := strings.Fields(line); {
		case len(f) > 1 && f[0] == "nameserver":
			servers = append(servers, f[1])
		case len(f) > 1 && f[0] == "search":
			search = f[1:]
		}
	}
	return servers, search
}
