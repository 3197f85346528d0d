package seed

import (
	"cmp"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"skep/admin/config"
)

func (n *network) address(s string) netip.Addr {
	a, err := netip.ParseAddr(s)
	if err != nil {
		n.fail("%.50q is not an address", s)
	}
	return a
}

func (n *network) addresses(all []string) (out []netip.Addr) {
	for _, s := range all {
		out = append(out, n.address(s))
	}
	return out
}

// prefix parses an address with a length, or one whose mask is a length or an address.
func (n *network) prefix(address, mask string) netip.Prefix {
	if host, length, ok := strings.Cut(address, "/"); ok {
		address, mask = host, length
	}
	if m, err := netip.ParseAddr(mask); err == nil {
		if ones, bits := net.IPMask(m.AsSlice()).Size(); bits != 0 {
			mask = strconv.Itoa(ones)
		}
	}
	p, err := netip.ParsePrefix(address + "/" + mask)
	if err != nil {
		n.fail("%.50q with the netmask %.50q is not a valid address and prefix", address, mask)
	}
	return p
}

// gateway sets the first gateway of each family. It takes "" as none.
func (n *network) gateway(l *link, via string) {
	if via == "" {
		return
	}
	if a := n.address(via); a.Is4() {
		l.Gateway = cmp.Or(l.Gateway, a)
	} else {
		l.Gateway6 = cmp.Or(l.Gateway6, a)
	}
}

// route adds a route to a link. A plain default route becomes its gateway, as a node file would have it.
func (n *network) route(l *link, to netip.Prefix, via string, metric int) {
	r := config.Route{To: to.Masked(), Metric: metric}
	if via != "" && !n.address(via).IsUnspecified() {
		r.Via = n.address(via)
	}
	isDefault := to.Bits() == 0 && metric == 0
	if isDefault && r.Via.IsValid() {
		n.gateway(l, via)
	} else {
		l.Routes = append(l.Routes, r)
	}
}

// domains leaves out the root, and systemd's routing domains, which begin with ~.
func domains(all []string) (out []string) {
	for _, name := range all {
		if name = strings.TrimSuffix(name, "."); name != "" && name[0] != '~' {
			out = append(out, name)
		}
	}
	return out
}

// bond takes the kernel's name or number of a mode. Without one the kernel's default applies.
func bond(of []string, mode string) *config.Bond {
	modes := []string{"balance-rr", "active-backup", "balance-xor", "broadcast", "802.3ad", "balance-tlb", "balance-alb"}
	if i, err := strconv.Atoi(cmp.Or(mode, "0")); err == nil && i >= 0 && i < len(modes) {
		mode = modes[i]
	}
	return &config.Bond{Of: of, Mode: mode}
}
