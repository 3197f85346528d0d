package volumes

import (
	"cmp"
	"maps"
	"math"
	"net/netip"
	"slices"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/net/lease"
	"skep/store/object"
	rules "skep/store/volumes"
)

// Before the leader promotes a standby's copy of a volume, it must know that the tasks on the lost home have stopped.
// The home therefore runs them under a lease. Once a second it asks the leader and the standby for a renewal, called
// a promise, and it kills the tasks if it gets none for [lease.Length]. A term is one lease, identified by a random
// key; a term that has lapsed is never renewed. net/lease/DESIGN.md has the argument why this is safe.
//
// A lease can stop healthy tasks, so a volume has one only while it could fail over. This file begins and ends the
// terms in the volumes' records (guard), and makes the nodes follow the records (leaseErrands).

// unheard is how long a home's requests to renew its lease may fail to arrive, although the home answers over its
// session, before it gets a new term.
const unheard = 8 * time.Second

// unreadyGrace equals readyGrace in admin/problems.
const unreadyGrace = 5 * time.Minute

// guardian is the part of a round that decides about leases and failovers. It does no I/O either.
type guardian struct {
	*evidence
	*clock
	// mover moves the volumes off a home that shuts down.
	mover *mover
	// recheck is [round.recheck].
	recheck map[string]bool
	// promises says when this leader last renewed a term.
	promises interface {
		Hearing(term string, now time.Time) lease.Hearing
	}
	// newKey returns the key for a new term.
	newKey func() []byte
}

// guard begins, keeps or ends the lease in the draft record v, and records why the volume would not fail over.
func (g *guardian) guard(v *object.Volume) {
	p := g.usage.Protection(v)
	if !p.Failover || v.Home == "" {
		g.endLease(v)
		v.NoFailover = ""
		v.NoFailoverSince = 0
		return
	}
	group := g.housed(v)
	node, _ := g.successor(group)
	if hasOpenLease(v) && g.waived(v) {
		g.noteUnready(v, "its standby "+g.name(v.Lease.Standby)+" was shut down or has restarted")
		g.endLease(v)
	}
	// A new leader finds a dead home still marked as up, and must leave its lease as it is.
	home, asked := g.disks.surveys[v.Home]
	answers := g.up(v.Home) && asked && !home.failed
	if answers {
		g.keepLease(v, node)
		g.handOver(group, node)
	}
	if v.Lease != nil {
		g.noteAge(v, p.MaxLoss)
		g.reached(g.now.Add(lease.Interval)) // decide again soon: a lease lapses without any change of the store
	}
	_, why := g.verdict(group)
	if !answers && !hasOpenLease(v) {
		why = cmp.Or(v.NoFailover, why) // keep the reason that the volume had when its home was lost
	}
	g.noteUnready(v, why)
	if why != "" && g.mountsRuleOut(group) {
		// Only a user can change that, so status is to report it without the usual grace.
		v.NoFailoverSince = min(v.NoFailoverSince, g.now.Add(-unreadyGrace).UnixNano())
	}
}

// hasOpenLease reports whether v has a lease that is not being ended.
func hasOpenLease(v *object.Volume) bool { return v.Lease != nil && !v.Lease.Ending }

// waived reports whether the standby may have freed the home of a lease that the record calls held: its machine
// is ending, or has started again.
func (g *guardian) waived(v *object.Volume) bool {
	standby, answered := g.leaseOn(v, v.Lease.Standby)
	standbyForgot := v.Lease.Held && answered && standby.Term == ""
	return standby.Notice.Shutdown || standbyForgot
}

// noteUnready records why a volume would not fail over, and since when.
//
// A volume whose copies are too slow alternates between ready and not ready. If each ready moment reset the
// time, it would never be reported. So time spent ready only cancels an equal time spent not ready. While
// the volume is ready, NoFailoverSince is the instant at which all of that time will have been cancelled.
func (g *guardian) noteUnready(v *object.Volume, why string) {
	const most = int64(unreadyGrace) // with more, one slow copy after a repair would be reported
	switch now := g.now.UnixNano(); {
	case why == "" && v.NoFailover != "":
		v.NoFailoverSince = now + min(max(now-v.NoFailoverSince, 0), most)
	case why != "" && v.NoFailover == "":
		v.NoFailoverSince = now - min(max(v.NoFailoverSince-now, 0), most)
	}
	v.NoFailover = why
}

// keepLease gives a volume whose home is up a lease with the given standby, or none if standby is "". A lease that
// needs a new term or names another standby has to end first.
func (g *guardian) keepLease(v *object.Volume, standby string) {
	otherStandby := hasOpenLease(v) && v.Lease.Standby != standby && !g.lastTerm(v)
	mustEnd := v.Lease != nil && (v.Lease.Ending || otherStandby || g.needsNewTerm(v))
	if mustEnd {
		g.endLease(v)
	}
	if v.Lease == nil && standby != "" {
		v.Lease = &object.VolumeLease{Standby: standby, Key: g.newKey()}
	}
	if v.Lease != nil && !v.Lease.Ending {
		home, _ := g.leaseOn(v, v.Home)
		v.Lease.Held = v.Lease.Held || home.Enforced
	}
}

// endLease rules out a failover at once, but keeps the lease in the record until the home reports that it has dropped
// it. The home's process may be away for days, and its tasks would stop if the renewals ended before that.
func (g *guardian) endLease(v *object.Volume) {
	if v.Lease == nil {
		return
	}
	v.Lease.Held = false
	v.Lease.Ending = true
	home, answered := g.leaseOn(v, v.Home)
	homeHasDropped := answered && home.Term == "" && !g.disks.surveys[v.Home].stale
	if homeHasDropped {
		v.Lease = nil
	}
}

// needsNewTerm reports whether the lease of a home that is up must be replaced: the home has rebooted, the term has
// lapsed, or the home's requests do not reach the standby or the leader.
func (g *guardian) needsNewTerm(v *object.Volume) bool {
	home, answered := g.leaseOn(v, v.Home)
	announced := g.noticeOf(v).Shutdown
	shouldEnforce := v.Lease.Held || announced
	forgotten := answered && shouldEnforce && !home.Enforced         // it has rebooted
	calledOff := home.Notice.Shutdown && g.shutdownOf(v.Home) == nil // only its process has ended
	if forgotten || calledOff {
		return true
	}
	if home.Lapsed || g.noticeOf(v).Released {
		// Without a working disk, a new term would only hold the failover up. The home knows that best.
		return home.Lapsed && !slices.ContainsFunc(g.housed(v), func(m *object.Volume) bool {
			return stateIn(g.disks.surveys[v.Home], m.ID).Notice.DiskFailed != 0
		})
	}
	silence := g.hearing(v).Silence
	standby, _ := g.leaseOn(v, v.Lease.Standby)
	if onlyLeaderHears := standby.Hearing.Silence >= silence+unheard; onlyLeaderHears {
		return true // a lost quorum would stop the tasks
	}
	if !home.Begun || silence < unheard {
		return false
	}
	// The leader gets no requests. A home that has just lost power is still marked as up, and must keep its lease
	// for the failover. So the term ends only if the home has sent an inventory well after its last request.
	answerIsLater := g.now.Sub(g.disks.surveys[v.Home].asked) <= silence-unheard
	g.recheck[v.Home] = g.recheck[v.Home] || !answerIsLater
	return answerIsLater
}

// noteAge records whether the standby's copy was too old when the home was last heard. It is stored because a new
// leader has never heard a lost home, and could not work it out. Such a leader may set the flag, but not clear it.
func (g *guardian) noteAge(v *object.Volume, maxLoss time.Duration) {
	c := rules.CopyOn(v, v.Lease.Standby)
	tooOld := c == nil || c.Taken < g.oldestAllowed(v, maxLoss)
	// Only the standby can tell a new leader when the home has stopped writing.
	_, standbyAnswered := g.leaseOn(v, v.Lease.Standby)
	heardItself := g.hearing(v).Heard != 0
	knownBehind := tooOld && standbyAnswered
	if heardItself || knownBehind {
		v.Lease.Behind = tooOld
	}
}

// oldestAllowed returns the instant of the oldest copy that v may fail over to.
func (g *guardian) oldestAllowed(v *object.Volume, maxLoss time.Duration) int64 {
	if g.losesNothing(v) {
		// Unless the home has said when it stopped, no copy will do.
		return cmp.Or(g.noticeOf(v).Stopped, math.MaxInt64)
	}
	return cmp.Or(g.diskFailed(g.housed(v)), g.lastHeard(v)) - int64(maxLoss)
}

// losesNothing reports whether only a copy with every write may take over: the home ends in order, and nothing had failed.
func (g *guardian) losesNothing(v *object.Volume) bool {
	return g.endsInOrder(v) && g.diskFailed(g.housed(v)) == 0
}

// endsInOrder reports whether v's home is being shut down, or was. One of an earlier version sends no notice.
func (g *guardian) endsInOrder(v *object.Volume) bool {
	home, member := g.snap.Nodes.Get(v.Home)
	left := member && object.NodeReasonOf(home.Status) == object.NodeLeft
	return left || g.restarting(v.Home) || g.noticeOf(v).Shutdown
}

// noticeOf returns what v's home has said in the present term, to the leader or to the standby.
func (g *guardian) noticeOf(v *object.Volume) lease.Notice {
	if v.Lease == nil {
		return lease.Notice{}
	}
	home, _ := g.leaseOn(v, v.Home)
	standby, _ := g.leaseOn(v, v.Lease.Standby)
	own := g.hearing(v)
	all := own.Notice.With(standby.Hearing.Notice).With(home.Notice)
	if own.Heard != 0 {
		all.DiskFailed = own.Notice.DiskFailed // an inventory may be from before the disk has recovered
	}
	return all
}

// diskFailed returns since when the home cannot store the writes to one of some volumes, by its own clock, or 0.
func (g *guardian) diskFailed(group []*object.Volume) (since int64) {
	for _, v := range group {
		since = max(since, g.noticeOf(v).DiskFailed)
	}
	return since
}

// lastHeard returns the time of day of a home when the leader or the standby last heard it, or 0.
func (g *guardian) lastHeard(v *object.Volume) int64 {
	state, _ := g.leaseOn(v, v.Lease.Standby)
	return max(g.hearing(v).Heard, state.Hearing.Heard)
}

// hearing returns when this leader last renewed the present term of v's lease.
func (g *guardian) hearing(v *object.Volume) lease.Hearing {
	return g.promises.Hearing(lease.TermOf(v.Lease.Key), g.now)
}

// leaseOn returns a node's state in the present term of v's lease, from its inventory. The state is zero if the node
// has another term or none. answered is false if there is no inventory.
func (g *guardian) leaseOn(v *object.Volume, node string) (state lease.State, answered bool) {
	s, asked := g.disks.surveys[node]
	if state = stateIn(s, v.ID); state.Term != lease.TermOf(v.Lease.Key) {
		state = lease.State{}
	}
	return state, asked && !s.failed
}

func stateIn(s survey, id string) lease.State {
	if i := slices.IndexFunc(s.Leases, func(l lease.State) bool { return l.Volume == id }); i >= 0 {
		return s.Leases[i]
	}
	return lease.State{}
}

// leaseErrands returns the errands that make the nodes' leases agree with the records.
func (g *guardian) leaseErrands() (all []errand) {
	add := func(node string, change volumerpc.LeaseChange) {
		all = append(all, errand{errandKey: errandKey{setLease, node, change.ID}, again: lease.Interval, change: change})
	}
	// Send the terms to each home and standby that lacks them.
	for _, v := range g.drafts {
		for node, terms := range g.termsOf(v) {
			s, asked := g.disks.surveys[node]
			current := stateIn(s, v.ID)
			done := current.Has(terms) && (node != v.Home || current.Enforced)
			lacksTerms := asked && !s.failed && !done
			if lacksTerms && g.maySendTerms(v, node, current) {
				add(node, volumerpc.LeaseChange{ID: v.ID, Name: v.Name, Was: current.Term, Terms: &terms})
			}
		}
	}
	// End the leases that nodes have and no longer need. A change without Terms does that.
	for _, node := range slices.Sorted(maps.Keys(g.disks.surveys)) {
		for _, current := range g.disks.surveys[node].Leases {
			if g.mayEnd(g.byID[current.Volume], node, current) {
				add(node, volumerpc.LeaseChange{ID: current.Volume, Was: current.Term})
			}
		}
	}
	return all
}

// maySendTerms reports whether a node, whose lease is in the state current, may get the record's terms now. The
// standby gets them first, because the lease begins only when it has promised, too.
func (g *guardian) maySendTerms(v *object.Volume, node string, current lease.State) bool {
	if node != v.Home {
		return current.Term == lease.TermOf(v.Lease.Key) || !g.homeDependsOn(v, current)
	}
	standby, _ := g.leaseOn(v, v.Lease.Standby)
	return !v.Lease.Ending && (standby.Term != "" || current.Term == lease.TermOf(v.Lease.Key))
}

// homeDependsOn reports whether a home may still need a standby's promises for a term that the record lacks, as after
// a restore of the swarm. current is the standby's state in that term. v may be nil.
func (g *guardian) homeDependsOn(v *object.Volume, current lease.State) bool {
	homeStillAsks := current.Hearing.Heard != 0 && current.Hearing.Silence < lease.Length
	if !homeStillAsks || v == nil {
		return homeStillAsks
	}
	home, asked := g.disks.surveys[v.Home]
	homeUnknown := !asked || home.failed
	return homeUnknown || stateIn(home, v.ID).Term == current.Term
}

// mayEnd reports whether a node is to forget its lease, which is in the state current. v is nil if the volume has no
// record.
func (g *guardian) mayEnd(v *object.Volume, node string, current lease.State) bool {
	switch {
	case v == nil:
		return !g.homeDependsOn(nil, current)
	case node == v.Home:
		ended := v.Lease == nil || v.Lease.Ending
		return ended || current.Term != lease.TermOf(v.Lease.Key)
	case current.Begun:
		// It is a former home. Its deadline keeps containers off its data until that has been set aside.
		d := g.dirOn(v, node)
		noLongerHome := d == nil || d.Role != volumerpc.Home
		return g.disks.known(place{v.ID, node}) && noLongerHome
	}
	isStandby := v.Lease != nil && v.Lease.Standby == node
	return !isStandby && !g.homeDependsOn(v, current)
}

// termsOf returns the terms of a volume's lease for its home and its standby, if it has one.
func (g *guardian) termsOf(v *object.Volume) map[string]lease.Terms {
	if v.Lease == nil {
		return nil
	}
	home := lease.Terms{Key: v.Lease.Key}
	for n := range g.snap.Nodes.All() {
		mayPromise := n.ManagerStatus != nil || n.ID == v.Lease.Standby
		if addr := g.snap.GossipAddr(n); addr.IsValid() && mayPromise {
			home.Ask = append(home.Ask, addr)
		}
	}
	slices.SortFunc(home.Ask, netip.Addr.Compare)
	return map[string]lease.Terms{v.Home: home, v.Lease.Standby: {Key: v.Lease.Key}}
}
