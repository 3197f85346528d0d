package holders

import (
	"fmt"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/httproute"
	"skep/store/object"
)

// maxReasons limits the candidates for which a status says why they do not hold the address.
const maxReasons = 5

// Status describes a floating address.
type Status struct {
	Address string
	// Holder is the name of the node that has the address. It is empty if there is none, or if that is down.
	Holder string
	Epoch  uint64
	// Lacks says what does not answer at the address. Problems are those of Lacks that the user has not chosen.
	Lacks, Problems []string
	// Codes identify the Problems, in the same order. They look like sentences, but the keys of alerts
	// and acknowledgements are made from them, so they must not change.
	Codes []string
	// Reasons say why other nodes do not take the address, if there are Problems.
	Reasons []string
}

// StatusOf describes an address.
func StatusOf(s *store.Snapshot, a *object.Address) Status {
	st := Status{Address: a.ID, Epoch: a.Epoch}
	if n, ok := s.Nodes.Get(a.Holder); ok && n.Status.State != swarm.NodeStateDown {
		st.Holder = Name(n)
		st.judge(s, a, n)
	} else {
		st.lack("no node has it", "no node holds it", true)
	}
	if len(st.Problems) > 0 {
		st.Reasons = reasons(s, a)
	}
	return st
}

func (st *Status) lack(code, text string, problem bool) {
	st.Lacks = append(st.Lacks, text)
	if problem {
		st.Problems = append(st.Problems, text)
		st.Codes = append(st.Codes, code)
	}
}

func (st *Status) judge(s *store.Snapshot, a *object.Address, holder *object.Node) {
	eligible := Eligible(s, a)
	if Drained(holder) {
		st.lack("its holder is drained", "the node that holds it is drained", true)
	}
	if httproute.Proxy(s) != nil && !httproute.Runs(s, holder) {
		avoidable := slices.ContainsFunc(eligible, func(n *object.Node) bool { return httproute.Runs(s, n) })
		st.lack("its holder does not run the proxy, so routes do not answer there",
			"the node that holds it does not run the proxy, so HTTP routes do not respond at this address", avoidable || len(a.Constraints) == 0)
	}
	if !manages(holder) {
		avoidable := slices.ContainsFunc(eligible, func(n *object.Node) bool { return manages(n) && Fitness(s, n) > Fitness(s, holder) })
		st.lack("its holder is a worker, so commands for the swarm fail there",
			"the node that holds it is a worker, so swarm commands sent to this address fail", avoidable)
	}
}

func reasons(s *store.Snapshot, a *object.Address) (all []string) {
	eligible := Eligible(s, a)
	for _, id := range a.Candidates {
		n, ok := s.Nodes.Get(id)
		if !ok || len(all) == maxReasons {
			continue
		}
		if why := hindrance(s, a, n, slices.Contains(eligible, n)); why != "" {
			all = append(all, Name(n)+" "+why)
		}
	}
	if len(all) == 0 && len(a.Candidates) == 0 {
		return []string{"no node has a connected network interface in its subnet"}
	}
	if len(a.Candidates) == 1 {
		all = append(all, "no other node has a connected network interface in its subnet")
	}
	return all
}

// hindrance returns why a candidate does not take the address, as a predicate.
func hindrance(s *store.Snapshot, a *object.Address, n *object.Node, eligible bool) string {
	switch {
	case Unable(s, n) != "":
		return Unable(s, n)
	case !eligible:
		return "does not meet its constraints: " + strings.Join(a.Constraints, ", ")
	case n.Status.State != swarm.NodeStateReady:
		return fmt.Sprintf("is %s", n.Status.State)
	case n.ID == a.Holder:
		return ""
	case Drained(n):
		return "is drained"
	case httproute.Proxy(s) != nil && !httproute.Runs(s, n):
		return "does not run the proxy"
	}
	return ""
}
