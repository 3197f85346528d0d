package roles

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
	"skep/store/replica"
)

const (
	// silent is how long a replica may be silent and still count as reachable.
	silent = 5 * time.Second
	// near is the number of entries that a replica may lack and still count as having the
	// log. It receives that many within a moment.
	near = 1024
)

// The reasons for removing a member.
const (
	removed = "the node was removed"
	anew    = "the node has restarted with a new Raft ID"
	demoted = "the node was demoted"
)

// View is the input of a decision.
type View struct {
	Self     string // the node of the leader
	Snapshot *store.Snapshot
	Servers  []replica.Server
	Contacts map[string]replica.Contact // by node
	// Missed is when a member last failed to answer before a change, by its Raft ID.
	Missed     map[string]time.Time
	Generation func(node string) (generation uint64, ok bool)
	Began      time.Time // of this leadership
	Now        time.Time
}

// Action is the kind of a step.
type Action string

// The actions. Rest does nothing. Blocked does nothing and has a reason.
const (
	Rest     Action = ""
	Blocked  Action = "blocked"
	Add      Action = "add"
	Promote  Action = "promote"
	Demote   Action = "demote"
	Remove   Action = "remove"
	Transfer Action = "transfer"
)

// Step is one change of the group.
type Step struct {
	Do         Action
	ID, NodeID string
	Why        string
}

// Plan returns the next step. Leaving members that do not vote, or do not answer, are removed
// first. Then votes are given, then taken from members that are alive; new members are added
// last.
func Plan(v View) Step {
	blocked := Step{}
	for _, next := range []func() Step{v.clear, v.give, v.leave, v.round, v.letIn, v.handOver} {
		switch s := next(); s.Do {
		case Rest:
		case Blocked:
			blocked = s
		default:
			return s
		}
	}
	return blocked
}

// clear removes leaving members that do not vote or do not answer.
func (v View) clear() Step {
	return v.out(func(s replica.Server) bool { return !s.Voter || v.silence(s) > silent })
}

// leave removes leaving members. A silent voter that would lose its vote next loses it first,
// so that the even number in between survives another failure.
// A leader that leaves hands over before that, so that the number is even for a shorter time.
func (v View) leave() Step {
	if own := v.out(func(s replica.Server) bool { return s.NodeID == v.Self }); own.Do == Transfer {
		return own
	}
	step := v.out(func(replica.Server) bool { return true })
	if way := v.makeWay(); step.Do == Demote && way.Do == Demote && !v.even() &&
		!slices.ContainsFunc(v.electorate(), func(s replica.Server) bool { return s.ID == way.ID }) {
		way.Why = "the node does not respond, and another manager is leaving"
		return way
	}
	return step
}

func (v View) out(which func(replica.Server) bool) (blocked Step) {
	for _, s := range v.sorted() {
		why := v.leaving(s)
		if why == "" || !which(s) {
			continue
		}
		step := v.takeOut(s, why)
		if step.Do != Blocked {
			return step
		}
		blocked = step
	}
	return blocked
}

// letIn adds a new member.
func (v View) letIn() Step {
	for n := range v.Snapshot.Managers() {
		if v.wanted(n) && n.Status.State == swarm.NodeStateReady && !v.in(n.ID) {
			return Step{Add, n.RaftID, n.ID, "the node has the manager role"}
		}
	}
	return Step{}
}

// wanted reports whether a node is to be a replica and can be one.
func (v View) wanted(n *object.Node) bool {
	return n.Spec.Role == swarm.NodeRoleManager && n.CertRole == swarm.NodeRoleManager && n.RaftID != "" &&
		n.ManagerStatus != nil && n.ManagerStatus.Addr != ""
}

func (v View) in(node string) bool {
	return slices.ContainsFunc(v.Servers, func(s replica.Server) bool { return s.NodeID == node })
}

func (v View) sorted() []replica.Server {
	return slices.SortedFunc(slices.Values(v.Servers), func(a, b replica.Server) int {
		return cmp.Or(cmp.Compare(a.NodeID, b.NodeID), cmp.Compare(a.ID, b.ID))
	})
}

// leaving returns why a member is to be removed, "" if it stays.
func (v View) leaving(s replica.Server) string {
	n, ok := v.Snapshot.Nodes.Get(s.NodeID)
	switch {
	case !ok:
		return removed
	case n.RaftID != "" && n.RaftID != s.ID:
		return anew
	case n.Spec.Role != swarm.NodeRoleManager:
		return demoted
	default:
		return ""
	}
}

// takeOut returns the next step for removing a member: hand over the leadership, take the vote,
// remove it.
func (v View) takeOut(s replica.Server, why string) Step {
	switch {
	case !s.Voter:
		return Step{Remove, s.ID, s.NodeID, why}
	case s.NodeID == v.Self:
		if to, ok := v.heir(func(*object.Node) bool { return true }); ok {
			return Step{Transfer, to.ID, to.NodeID, why}
		}
		return Step{Blocked, s.ID, s.NodeID, why + ", but no other manager can lead"}
	case !v.quorum(func(o replica.Server) bool { return o.Voter && o.ID != s.ID }):
		return Step{Blocked, s.ID, s.NodeID, why + ", but without it too few managers could be reached: start one that is down, or promote another"}
	default:
		return Step{Demote, s.ID, s.NodeID, why}
	}
}

// handOver transfers the leadership when the leader's node is drained.
func (v View) handOver() Step {
	n, ok := v.Snapshot.Nodes.Get(v.Self)
	if !ok || n.Spec.Availability != swarm.NodeAvailabilityDrain {
		return Step{}
	}
	to, ok := v.heir(func(n *object.Node) bool { return n.Spec.Availability != swarm.NodeAvailabilityDrain })
	if !ok {
		return Step{}
	}
	return Step{Transfer, to.ID, to.NodeID, "the leader's node is drained"}
}

// heir returns the voter that is to lead next: of those that stay and are reachable, the
// one that lacks the fewest entries.
func (v View) heir(suits func(*object.Node) bool) (best replica.Server, ok bool) {
	for _, s := range v.sorted() {
		if !s.Voter || s.NodeID == v.Self || v.leaving(s) != "" || !v.answers(s) {
			continue
		}
		if n, found := v.Snapshot.Nodes.Get(s.NodeID); !found || !suits(n) {
			continue
		}
		if !ok || v.Contacts[s.NodeID].Behind < v.Contacts[best.NodeID].Behind {
			best, ok = s, true
		}
	}
	return best, ok
}

// silence returns the time since the last contact with a member.
func (v View) silence(s replica.Server) time.Duration {
	if s.NodeID == v.Self {
		return 0
	}
	last := v.Began
	if c, ok := v.Contacts[s.NodeID]; ok && c.Last.After(last) {
		last = c.Last
	}
	return v.Now.Sub(last)
}

// answers reports whether a member is known to be alive. A new leader does not know that of any
// member yet.
func (v View) answers(s replica.Server) bool {
	_, ok := v.Contacts[s.NodeID]
	return s.NodeID == v.Self || ok && v.silence(s) <= silent
}

// quorum reports whether a majority of the members that votes selects is reachable.
func (v View) quorum(votes func(replica.Server) bool) bool {
	voters, reachable := 0, 0
	for _, s := range v.Servers {
		if !votes(s) {
			continue
		}
		voters++
		if v.answers(s) {
			reachable++
		}
	}
	return voters > 0 && reachable > voters/2
}

// String describes the step.
func (s Step) String() string {
	if s.Do == Rest {
		return "rest"
	}
	return fmt.Sprintf("%s %s (%s): %s", s.Do, s.NodeID, s.ID, s.Why)
}
