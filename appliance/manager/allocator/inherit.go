package allocator

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"skep/store/object"
)

// While a node is out of touch with the leader, it keeps sending to the task addresses that it last knew. The address
// of a task that ends meanwhile is therefore withheld from other services (withheld.go). If every new task then took
// a new address, a few updates could exhaust a small network. This file prevents that: a new task reuses an address
// of its own service, and if few are free, it waits for the address of the task that it replaces.

// scarce is the number of free addresses below which a network is short of them. New tasks then reuse the
// addresses of their service's earlier tasks, which may have to be withheld from other services.
const scarce = 16

// reusable returns the addresses that earlier tasks of a service have had in the network s, and that its next task is
// to take first.
func (r *round) reusable(s *space, service string) []netip.Addr {
	// If the service reuses its withheld addresses, traffic that an absent node still sends there reaches it.
	own := r.withheld.of(s.ID, service)
	if service == "" || !s.Spec.Ingress || !r.isScarce(s) {
		return own
	}
	// The ingress network is short of addresses, so also offer those that the service has only just released.
	for _, rel := range r.withheld.recent {
		_, withheld := r.withheld.addresses[s.ID][rel.address]
		if rel.network == s.ID && rel.service == service && !withheld {
			own = append(own, rel.address)
		}
	}
	return own
}

// isScarce reports whether a network is short of addresses, counting the withheld ones as used.
func (r *round) isScarce(s *space) bool {
	return len(s.families) > 0 && s.book.Fewer(s.families[0].spans, scarce+len(r.withheld.addresses[s.ID]))
}

// awaitsHandover returns why the new task t waits for the address of the task that it replaces, or "" if it need not.
//
// The old task is stopping, and its address may then be withheld. If few addresses are free, t waits to reuse that
// one, although this delays the pull of its image. It waits if an absent node may know the old address. On the
// ingress network, which all services share, it also waits while all nodes seem ready, because an absence is noticed
// only after some seconds.
func (r *round) awaitsHandover(t *object.Task) string {
	old, ok := r.snap.Tasks.Get(t.Replaces)
	if !ok || object.Over(old) || !object.Ended(old.DesiredState) {
		return ""
	}
	if _, onAbsentNode := r.withheld.absent[old.NodeID]; onAbsentNode {
		return "" // that node cannot report the end of the old task
	}
	leftAfterOldBegan := func(absentSince time.Time) bool { return !old.CreatedAt.After(absentSince) }
	knownToAbsentNode := slices.ContainsFunc(slices.Collect(maps.Values(r.withheld.absent)), leftAfterOldBegan)
	for _, n := range old.Networks {
		s, why := r.space(n.ID)
		if why == "" && (knownToAbsentNode || s.Spec.Ingress) && r.isScarce(s) {
			return "waiting for the address of the task that it replaces, because few addresses are free in network " + s.Spec.Name
		}
	}
	return ""
}
