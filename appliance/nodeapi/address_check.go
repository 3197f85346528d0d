package nodeapi

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"skep/store"
	"skep/store/errkind"
	"skep/store/holders"
	"skep/store/object"
)

const (
	// maxAddresses limits the floating addresses of a swarm, and maxConstraints the constraints of one.
	maxAddresses   = 16
	maxConstraints = 16
	// maxListed limits the subnets and nodes that an error names.
	maxListed = 5
)

func invalid(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument, format, args...)
}

func conflict(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrConflict, format, args...)
}

// parse returns an address in its canonical form.
func parse(text string) (netip.Addr, error) {
	if p, err := netip.ParsePrefix(text); err == nil {
		return netip.Addr{}, invalid("%s is a subnet: expected a single address without a prefix length, such as %s", text, p.Addr())
	}
	a, err := netip.ParseAddr(text)
	switch {
	case err != nil:
		return a, invalid("%.64q is not an IP address: expected one such as 192.168.1.50 or fd00::50, without a name or a port", text)
	case a.Zone() != "" || !a.Unmap().IsGlobalUnicast():
		return a, invalid("%.64s cannot be a floating IP: expected a unicast address that is neither loopback nor link-local, without a zone", text)
	}
	return a.Unmap(), nil
}

// checkRoom refuses an address that the store alone rules out.
func checkRoom(s *store.Snapshot, a netip.Addr) error {
	if _, ok := s.Addresses.Get(a.String()); ok {
		return conflict("%s is already a floating IP: to change its constraints, remove it first", a)
	}
	if s.Addresses.Len() >= maxAddresses {
		return conflict("the swarm has %d floating IPs, which is the limit: remove one first", maxAddresses)
	}
	for n := range s.Nodes.All() {
		own := n.Status.Addr == a.String() || n.DataPath == a.String()
		if n.ManagerStatus != nil {
			at, _ := netip.ParseAddrPort(n.ManagerStatus.Addr)
			own = own || at.Addr() == a
		}
		if own {
			return ownAddress(a, n)
		}
	}
	return nil
}

func ownAddress(a netip.Addr, n *object.Node) error {
	return conflict("%s is node %s's own address: choose an unused address", a, holders.Name(n))
}

// surveyed is a node with its survey, or with the reason why there is none.
type surveyed struct {
	node *object.Node
	survey
	missing string
}

// candidatesOf returns the sorted IDs of the nodes that have a card in the subnet of an address.
func candidatesOf(a netip.Addr, all []surveyed) (ids []string, err error) {
	for _, s := range all {
		if s.Own {
			return nil, ownAddress(a, s.node)
		}
		for _, p := range s.Subnets {
			if what := reserved(a, p); what != "" {
				return nil, invalid("%s is the %s address of %s: choose a host address", a, what, p)
			}
		}
		if holders.InSubnet(s.Subnets, a) {
			ids = append(ids, s.node.ID)
		}
	}
	if len(ids) == 0 {
		return nil, invalid("%s is not in the subnet of any node's network interface: %s", a, alternatives(all))
	}
	slices.Sort(ids)
	return ids, nil
}

// reserved returns the kind of an address that no host of a subnet may have.
func reserved(a netip.Addr, p netip.Prefix) string {
	switch {
	case !p.Contains(a) || p.Bits() >= a.BitLen()-1:
		return ""
	case a == p.Addr():
		return "network"
	case a.Is4() && !p.Contains(a.Next()):
		return "broadcast"
	}
	return ""
}

// alternatives names the nodes' subnets, and the nodes whose subnets are unknown.
func alternatives(all []surveyed) string {
	var subnets, parts []string
	for _, s := range all {
		for _, p := range s.Subnets {
			if !slices.Contains(subnets, p.String()) && len(subnets) < maxListed {
				subnets = append(subnets, p.String())
			}
		}
		if s.missing != "" && len(parts) < maxListed {
			parts = append(parts, holders.Name(s.node)+" "+s.missing)
		}
	}
	advice := "no node has an Ethernet interface with a subnet"
	if len(subnets) > 0 {
		advice = "choose one in " + strings.Join(subnets, " or ")
	}
	return strings.Join(append([]string{advice}, parts...), "; ")
}

// warnings says what would not work after a move to one of the eligible nodes.
func warnings(all []surveyed, eligible []*object.Node) (notes []string) {
	if len(eligible) == 1 {
		notes = append(notes, fmt.Sprintf("only %s can hold the floating IP, so it cannot fail over yet", holders.Name(eligible[0])))
	}
	for _, s := range all {
		if s.NoAPI != "" && s.node.ManagerStatus != nil && slices.Contains(eligible, s.node) && len(notes) < maxListed {
			notes = append(notes, apiNote(s.node, s.NoAPI))
		}
	}
	return notes
}

func apiNote(n *object.Node, why string) string { return "on " + holders.Name(n) + ", " + why }
