package allocator

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"skep/store/object"
)

// scarce is the number of free addresses below which a network is short of them. New tasks then reuse the
// addresses of their service's earlier tasks, which may have to be withheld from other services.
const scarce = 16

// legacy returns the addresses that a service's tasks have had in a network, and that its next task
// is to take first.
func (r *round) legacy(s *space, service string) []netip.Addr {
	// If the service reuses its withheld addresses, traffic that an absent node still sends there reaches it.
	own := r.withheld.of(s.ID, service)
	if service == "" || !s.Spec.Ingress || !r.isScarce(s) {
		return own
	}
	for _, rel := range r.withheld.recent {
		_, withheld := r.withheld.addresses[s.ID][rel.address]
		if rel.network == s.ID && rel.service == service && !withheld {
			own = append(own, rel.address)
		}
	}
	return own
}

func (r *round) isScarce(s *space) bool {
	return len(s.families) > 0 && s.book.Fewer(s.families[0].spans, scarce+len(r.withheld.addresses[s.ID]))
}

// awaitsHandover returns why a task waits for the address of the one that it replaces, or nothing.
// That address is about to be withheld. Where few are left, the task does not take a second one,
// although its image is then pulled later. In the routing mesh, which all services share, it does
// so even while all nodes seem ready: an absence is noticed only after some seconds.
func (r *round) awaitsHandover(t *object.Task) string {
	old, ok := r.snap.Tasks.Get(t.Replaces)
	if !ok || object.Over(old) || !object.Ended(old.DesiredState) {
		return ""
	}
	if _, onAbsentNode := r.withheld.absent[old.NodeID]; onAbsentNode {
		return "" // that node cannot report the end of the old task
	}
	knownToAbsentNode := slices.ContainsFunc(slices.Collect(maps.Values(r.withheld.absent)), func(since time.Time) bool { return !old.CreatedAt.After(since) })
	for _, n := range old.Networks {
		s, why := r.space(n.ID)
		if why == "" && (knownToAbsentNode || s.Spec.Ingress) && r.isScarce(s) {
			return "waiting for the address of the task that it replaces, because few are free in network " + s.Spec.Name
		}
	}
	return ""
}
