package allocator

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"skep/net/ipam"
	"skep/store/object"
)

// space is the address space of a network.
type space struct {
	*object.Network
	book     *ipam.Book
	families []*family // one or two: those that the network has
}

// family is the part of a network with one IP version.
type family struct {
	subnets []netip.Prefix
	hosts   []ipam.Span // of the subnets
	spans   []ipam.Span // those that are given: the hosts, or the ranges among them
	full    bool        // as was found in this round
}

// space returns the address space of a network, or why no addresses can be allocated there.
func (r *round) space(id string) (s *space, why string) {
	if known, ok := r.spaces[id]; ok {
		return known, ""
	}
	n := r.networks[id]
	if n == nil {
		n, _ = r.snap.Networks.Get(id)
	}
	switch {
	case n == nil || n.PendingDelete:
		return nil, fmt.Sprintf("network %s not found", id)
	case n.VNI == 0 && n.Problem != "":
		return nil, fmt.Sprintf("network %s: %s", n.Spec.Name, n.Problem)
	case n.VNI == 0 || n.IPAMOptions == nil:
		return nil, fmt.Sprintf("network %s has no subnet yet", n.Spec.Name)
	}
	s = &space{Network: n, book: r.ledger.book(id)}
	for _, v6 := range []bool{false, true} {
		if f := newFamily(n, v6); len(f.subnets) > 0 {
			s.families = append(s.families, f)
		}
	}
	r.spaces[id] = s
	return s, ""
}

func newFamily(n *object.Network, v6 bool) *family {
	f := &family{}
	for _, c := range n.IPAMOptions.Configs {
		if c.Subnet.Addr().Is6() != v6 {
			continue
		}
		f.subnets = append(f.subnets, c.Subnet)
		hosts, err := ipam.Hosts(c.Subnet, netip.Prefix{})
		given, rangeErr := ipam.Hosts(c.Subnet, c.Range)
		if err == nil && rangeErr == nil { // as was made sure of when it was allocated
			f.hosts, f.spans = append(f.hosts, hosts), append(f.spans, given)
		}
	}
	return f
}

// has reports whether an address lies in one of the family's subnets.
func (f *family) has(a netip.Addr) bool { return f.prefix(a).IsValid() }

// prefix returns an address with the prefix length of its subnet.
func (f *family) prefix(a netip.Addr) netip.Prefix {
	for _, s := range f.subnets {
		if s.Contains(a) {
			return netip.PrefixFrom(a, s.Bits())
		}
	}
	return netip.Prefix{}
}

// take allocates one address of a family. service is that of a task, and else empty.
func (r *round) take(s *space, f *family, service string) (netip.Prefix, string) {
	for _, a := range r.reusable(s, service) {
		if f.has(a) && !s.book.Held(a) {
			s.book.Hold(a)
			r.ledger.gave(claim{s.ID, a})
			return f.prefix(a), ""
		}
	}
	if !f.full {
		barred := r.withheld.from(s.ID, service)
		a, err := s.book.Take(f.spans, barred, r.now)
		if err == nil {
			r.ledger.gave(claim{s.ID, a})
			return f.prefix(a), ""
		}
		if node := r.awaitedFor(s, f, barred); node != "" {
			return netip.Prefix{}, fmt.Sprintf("%s, except for addresses that the unreachable node %s may still send traffic to: bring that node back, or run 'docker node rm %[2]s'", s.full(f), node)
		}
		f.full = true
	}
	return netip.Prefix{}, s.full(f)
}

// awaitedFor returns the name of a node for which a free one of these addresses is withheld, or nothing.
func (r *round) awaitedFor(s *space, f *family, barred map[netip.Addr]bool) string {
	var names []string
	for a := range barred {
		for _, id := range r.withheld.addresses[s.ID][a].Nodes {
			if n, ok := r.snap.Nodes.Get(id); ok && f.has(a) && !s.book.Held(a) {
				names = append(names, cmp.Or(n.Description.Hostname, id))
			}
		}
	}
	if len(names) == 0 {
		return ""
	}
	return slices.Min(names)
}

// familiesFor returns the families of which an endpoint gets an address. One that turns
// IPv6 off gets none of it, unless the network has nothing else.
func (s *space) familiesFor(noIPv6 bool) []*family {
	if noIPv6 && len(s.families) > 1 {
		return s.families[:1]
	}
	return s.families
}

func (s *space) full(f *family) string {
	subnets := make([]string, len(f.subnets))
	for i, p := range f.subnets {
		subnets[i] = p.String()
	}
	return fmt.Sprintf("no address is free in network %s (%s)", s.Spec.Name, strings.Join(subnets, ", "))
}
