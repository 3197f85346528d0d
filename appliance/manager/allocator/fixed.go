package allocator

import (
	"fmt"
	"net/netip"
	"slices"

	"skep/store/fixedip"
	"skep/store/labelspec"
	"skep/store/object"
)

// Normally a task gets the next free address of its network. A service may instead ask for a fixed address (package
// fixedip), and a network may reserve addresses by a label. This file keeps such addresses out of the automatic
// allocation, and gives a task its fixed ones.

// reservations returns the addresses that must not be allocated automatically because of o: those that a network
// reserves, or that a service's spec asks for.
func reservations(o object.Object) (out []claim) {
	switch o := o.(type) {
	case *object.Network:
		reserved, _ := labelspec.ReservedAddresses(o.Spec.Labels) // the API has refused a wrong list
		for _, a := range reserved {
			out = append(out, claim{o.ID, a})
		}
	case *object.Service:
		for _, n := range o.Spec.TaskTemplate.Networks {
			for _, a := range fixedip.On(&o.Spec.TaskTemplate, n.Target) {
				out = append(out, claim{n.Target, a})
			}
		}
	}
	return out
}

// takeForTask allocates a task's addresses in the network s, one for each IP family, or returns why it cannot. fixed
// are the addresses that the service asks for. A family without one gets a free address.
func (r *round) takeForTask(s *space, service string, fixed []netip.Addr, noIPv6 bool) (out []netip.Prefix, why string) {
	for _, a := range fixed {
		if why = fixedip.Obstacle(r.snap, service, s.Network, a); why != "" {
			return nil, fmt.Sprintf("it cannot have the address %s: %s", a, why)
		}
	}
	for _, f := range s.familiesFor(noIPv6) {
		if i := slices.IndexFunc(fixed, f.has); i >= 0 {
			// Mark the address as used in the network, and note that this round has allocated it.
			s.book.Hold(fixed[i])
			r.ledger.gave(claim{s.ID, fixed[i]})
			out = append(out, f.prefix(fixed[i]))
			continue
		}
		p, why := r.take(s, f, service)
		if why != "" {
			return nil, why
		}
		out = append(out, p)
	}
	return out, ""
}
