package allocator

import (
	"fmt"
	"net/netip"
	"slices"

	"skep/store"
	"skep/store/object"
)

// allocateStandalone allocates the addresses of standalone containers, the oldest first.
func (r *round) allocateStandalone(ids []string) {
	var todo []*object.StandaloneAttachment
	for _, id := range unique(ids) {
		g, ok := r.snap.StandaloneAttachments.Get(id)
		if !ok || len(g.Network.Addresses) > 0 {
			r.wait(store.Key{Kind: object.KindStandaloneAttachment, ID: id}, false, false)
			continue
		}
		todo = append(todo, g)
	}
	slices.SortStableFunc(todo, func(a, b *object.StandaloneAttachment) int { return a.CreatedAt.Compare(b.CreatedAt) })
	for _, g := range todo {
		mark := len(r.ledger.given)
		addresses, why := r.standaloneAddresses(g)
		if why != "" {
			r.ledger.undo(mark)
		}
		r.wait(store.KeyOf(g), why != "", why == "")
		if why != "" && why == g.Problem {
			continue
		}
		g = g.Clone().(*object.StandaloneAttachment)
		g.Network.Addresses, g.Problem = addresses, why
		r.changes.Update = append(r.changes.Update, g)
	}
}

func (r *round) standaloneAddresses(g *object.StandaloneAttachment) (out []netip.Prefix, why string) {
	s, why := r.space(g.Network.ID)
	switch {
	case why != "":
		return nil, why
	case !s.Spec.Attachable:
		return nil, fmt.Sprintf("network %s not manually attachable", s.Spec.Name)
	}
	chosen, noIPv6 := g.Wanted, false
	if i := slices.Index(chosen, netip.IPv6Unspecified()); i >= 0 {
		chosen, noIPv6 = slices.Concat(chosen[:i], chosen[i+1:]), true
	}
	for _, a := range chosen {
		if why := r.takeWanted(s, a); why != "" {
			return nil, why
		}
	}
	for _, f := range s.familiesFor(noIPv6) {
		wanted := false
		for _, a := range chosen {
			if f.has(a) {
				wanted, out = true, append(out, f.prefix(a))
			}
		}
		if wanted {
			continue
		}
		p, why := r.take(s, f, "")
		if why != "" {
			return nil, why
		}
		out = append(out, p)
	}
	return out, ""
}

// takeWanted allocates the address that the user chose, even if it was released only just now.
func (r *round) takeWanted(s *space, a netip.Addr) (why string) {
	for _, f := range s.families {
		for _, hosts := range f.hosts {
			if !hosts.Contains(a) {
				continue
			}
			if s.book.Held(a) {
				return fmt.Sprintf("address %s is already in use on network %s", a, s.Spec.Name)
			}
			s.book.Hold(a)
			r.ledger.gave(claim{s.ID, a})
			return ""
		}
	}
	return fmt.Sprintf("no subnet of network %s has the address %s", s.Spec.Name, a)
}
