package addresses

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/holders"
	"skep/store/object"
)

// steadyTime is how long a node must have been ready to take an address from a holder that works. It keeps
// a node that comes and goes from resetting connections.
const steadyTime = 10 * time.Second

// sight is what the leader knows of a node beyond the store.
type sight struct {
	// reachable: the node has a session, and gossip does not suspect it. Only such a node is given an address.
	reachable bool
	// lost: the node is to lose its addresses.
	lost bool
	// subnets are those of the node's cards, if surveyed is set.
	surveyed bool
	subnets  []netip.Prefix
	// proxyFails: the node is to run the proxy, but does not serve sites, as when another program has port 80.
	proxyFails bool
}

// plan returns the addresses whose candidates or holders change.
func plan(s *store.Snapshot, seen map[string]sight, now time.Time) (changed []*object.Address) {
	for old := range s.Addresses.All() {
		a := *old
		a.Candidates = candidates(s, old, seen)
		if holder := choose(s, &a, seen, now); holder != a.Holder {
			a.Holder, a.Since = holder, now.UnixNano()
			a.Epoch++
		}
		if a.Epoch != old.Epoch || !slices.Equal(a.Candidates, old.Candidates) {
			changed = append(changed, &a)
		}
	}
	return changed
}

// Foresee returns an address with the holder that the loop would choose if it reached every node that is ready.
func Foresee(s *store.Snapshot, a *object.Address, now time.Time) *object.Address {
	seen := map[string]sight{}
	for n := range s.Nodes.All() {
		seen[n.ID] = sight{reachable: n.Status.State == swarm.NodeStateReady}
	}
	next := *a
	next.Holder = choose(s, a, seen, now)
	return &next
}

// candidates returns the sorted nodes with a card in the address's subnet. A node that has not answered
// this leader counts as it is stored.
func candidates(s *store.Snapshot, a *object.Address, seen map[string]sight) (nodes []string) {
	addr, _ := netip.ParseAddr(a.ID) // no subnet contains an invalid one
	for n := range s.Nodes.All() {
		_, is := slices.BinarySearch(a.Candidates, n.ID)
		if v := seen[n.ID]; v.surveyed {
			is = holders.InSubnet(v.subnets, addr)
		}
		if is {
			nodes = append(nodes, n.ID)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// choose returns the node that is to hold an address. A holder that is lost or drained stays if no other
// node can take the address: then it has the address again as soon as it is back.
func choose(s *store.Snapshot, a *object.Address, seen map[string]sight, now time.Time) string {
	var holder *object.Node
	var others []*object.Node
	for _, n := range holders.Eligible(s, a) {
		if n.ID == a.Holder {
			holder = n
		} else if seen[n.ID].reachable && n.Status.State != swarm.NodeStateDown {
			others = append(others, n)
		}
	}
	if holder != nil && !seen[holder.ID].lost && holder.Status.State != swarm.NodeStateDown {
		others = slices.DeleteFunc(others, func(n *object.Node) bool { return !displaces(s, seen, n, holder, now) })
	}
	switch {
	case len(others) > 0:
		return slices.MinFunc(others, func(x, y *object.Node) int { return compare(s, seen, x, y) }).ID
	case holder != nil:
		return holder.ID
	}
	return ""
}

// displaces reports whether n is worth the connections that a move from a working holder resets.
func displaces(s *store.Snapshot, seen map[string]sight, n, holder *object.Node, now time.Time) bool {
	if holders.Drained(n) || holders.Drained(holder) {
		return !holders.Drained(n)
	}
	steady := n.Status.State == swarm.NodeStateReady && now.Sub(time.Unix(0, n.StateSince)) >= steadyTime
	// A new leader must not hand the address back to a node that it was taken from for its proxy.
	known := seen[n.ID].surveyed
	return steady && known && n.Spec.Availability == swarm.NodeAvailabilityActive && fitness(s, seen, n) > fitness(s, seen, holder)
}

// fitness is higher for a node that answers more at an address.
func fitness(s *store.Snapshot, seen map[string]sight, n *object.Node) int {
	if seen[n.ID].proxyFails {
		return holders.AdminFitness(s, n)
	}
	return holders.Fitness(s, n)
}

// compare orders nodes, the best holder first.
func compare(s *store.Snapshot, seen map[string]sight, x, y *object.Node) int {
	return cmp.Or(
		cmp.Compare(count(holders.Drained(x)), count(holders.Drained(y))),
		cmp.Compare(fitness(s, seen, y), fitness(s, seen, x)),
		cmp.Compare(count(holders.EndangersSites(s, x)), count(holders.EndangersSites(s, y))),
		cmp.Compare(count(x.Spec.Availability == swarm.NodeAvailabilityPause), count(y.Spec.Availability == swarm.NodeAvailabilityPause)),
		cmp.Compare(held(s, x.ID), held(s, y.ID)),
		cmp.Compare(x.ID, y.ID),
	)
}

// held returns the number of addresses that a node holds.
func held(s *store.Snapshot, node string) (n int) {
	for a := range s.Addresses.All() {
		n += count(a.Holder == node)
	}
	return n
}

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}
