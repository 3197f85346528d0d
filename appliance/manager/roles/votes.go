package roles

import (
	"cmp"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
	"skep/store/replica"
)

// electorate returns the managers that are to vote: all, or all but one if their number is
// even. An even number of voters survives no more failures than one voter less, and of two
// voters both must be alive. A silent manager still counts, or too few would have votes
// when many return after a failure; but it is the first to lose its vote. A new manager
// counts once it has the log.
func (v View) electorate() []replica.Server {
	var self, voting, ready, lost []replica.Server
	for _, s := range v.sorted() {
		switch {
		case v.leaving(s) != "":
		case s.NodeID == v.Self:
			self = append(self, s)
		case s.Voter && !v.away(s):
			voting = append(voting, s)
		case s.Voter:
			lost = slices.Insert(lost, 0, s)
		case v.follows(s) && v.counts(s):
			ready = slices.Insert(ready, 0, s)
		case v.follows(s):
			ready = append(ready, s)
		case v.counts(s):
			lost = append(lost, s)
		}
	}
	// A voter that has just died is not silent yet, but it lacks the last change of the votes.
	slices.SortStableFunc(voting, func(a, b replica.Server) int {
		return cmp.Compare(v.Contacts[b.NodeID].Match, v.Contacts[a.NodeID].Match)
	})
	all := slices.Concat(self, voting, ready, lost)
	if len(all) == 0 {
		return nil
	}
	return all[:(len(all)-1)/2*2+1]
}

// away reports whether a member is silent. A new leader takes the word of the one before
// until the member answers.
func (v View) away(s replica.Server) bool {
	n, ok := v.Snapshot.Nodes.Get(s.NodeID)
	return v.silence(s) > silent ||
		!v.answers(s) && ok && n.ManagerStatus != nil && n.ManagerStatus.Reachability == swarm.ReachabilityUnreachable
}

// give returns the step that gives the next vote to a manager that has the log. A step to
// an odd number of voters does not raise the number needed for a quorum. A step to an even
// number does, so it is made only for managers that answer, and the next step follows at
// once.
func (v View) give() Step {
	to := v.electorate()
	i := slices.IndexFunc(to, func(s replica.Server) bool { return !s.Voter && v.follows(s) })
	if i < 0 {
		return Step{}
	}
	s := to[i]
	if v.even() {
		return Step{Promote, s.ID, s.NodeID, "the node has caught up with the Raft log"}
	}
	if way := v.makeWay(); way.Do != Rest {
		return way
	}
	// A manager that does not count yet is first shown as the spare.
	if v.counts(s) && v.quorum(func(o replica.Server) bool { return o.Voter || o.ID == s.ID }) {
		return Step{Promote, s.ID, s.NodeID, "the node has caught up with the Raft log"}
	}
	return Step{}
}

// makeWay takes the vote of a silent manager before another gets one: it may be gone for
// good, and would only raise the number needed for a quorum.
func (v View) makeWay() Step {
	for _, s := range v.sorted() {
		if s.Voter && v.away(s) && v.quorum(func(o replica.Server) bool { return o.Voter && o.ID != s.ID }) {
			return Step{Demote, s.ID, s.NodeID, "the node does not respond, and another manager can vote in its place"}
		}
	}
	return Step{}
}

// round makes the number of voters odd when no manager waits for a vote: it adds a vote if
// there is a manager that should have one, even if that is silent, or takes one.
func (v View) round() Step {
	if !v.even() {
		return Step{}
	}
	to := v.electorate()
	for _, s := range to {
		if !s.Voter {
			return Step{Promote, s.ID, s.NodeID, "the node will count towards the quorum when it is back"}
		}
	}
	return v.surplus(to)
}

// surplus takes the vote that makes the number of voters even, unless a voter is leaving
// anyway.
func (v View) surplus(to []replica.Server) Step {
	var over Step
	for _, s := range v.sorted() {
		switch {
		case !s.Voter:
		case v.leaving(s) != "":
			return Step{}
		case !slices.ContainsFunc(to, func(o replica.Server) bool { return o.ID == s.ID }):
			over = Step{Demote, s.ID, s.NodeID, "the number of voters must be odd"}
		}
	}
	return over
}

// spare returns the manager without a vote that is shown as reachable all the same: of an
// odd number of voters and one more manager, any majority contains a majority of the
// voters.
func (v View) spare() (id string) {
	if v.even() {
		return ""
	}
	for _, s := range v.sorted() {
		switch {
		case s.Voter && v.silence(s) > silent:
			return "" // it should vote
		case s.Voter || v.leaving(s) != "" || !v.follows(s):
		case v.counts(s):
			return s.ID
		case id == "":
			id = s.ID
		}
	}
	return id
}

// even reports whether the number of voters is even.
func (v View) even() bool {
	n := 0
	for _, s := range v.Servers {
		if s.Voter {
			n++
		}
	}
	return n%2 == 0
}

// follows reports whether a member has the leader's log, except for the latest entries, and has
// answered since it was missed.
func (v View) follows(s replica.Server) bool {
	c, ok := v.Contacts[s.NodeID]
	return s.NodeID == v.Self || ok && c.Match > 0 && c.Behind <= near && v.silence(s) <= silent && !c.Last.Before(v.Missed[s.ID])
}

func (v View) counts(s replica.Server) bool {
	n, ok := v.Snapshot.Nodes.Get(s.NodeID)
	return ok && Counts(n)
}

// Counts reports whether users are told that a node is one of the managers that
// keep the swarm going, reachable or not.
func Counts(n *object.Node) bool {
	return n.ManagerStatus != nil &&
		(n.ManagerStatus.Reachability == swarm.ReachabilityReachable || n.ManagerStatus.Reachability == swarm.ReachabilityUnreachable)
}
