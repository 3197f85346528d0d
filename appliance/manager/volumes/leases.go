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
// The home therefore runs them under a lease. Once a second it sends a heartbeat, which is a renewal request, to the
// leader and the standby, and it kills the tasks if neither renews the lease for [lease.Length]. net/lease/DESIGN.md
// explains why this is safe. That package calls a renewal a promise, and what a node knows about the heartbeats a
// [lease.Hearing].
//
// A term is one lease, identified by a random key. A term that has expired is never renewed. In a Hearing, Heard is the
// time of the last heartbeat by the home's clock, and Silence is how long ago it arrived. The leader learns the lease
// state of the home and the standby from their inventories, the reports for which it polls them.
//
// A lease can stop healthy tasks, so a volume has one only while it could fail over. This file starts and ends the
// terms in the volumes' records (updateLease), and makes the nodes follow the records (leaseRequests).

// heartbeatTimeout is how long the lease heartbeats of a home may be missing, while the node is otherwise reachable,
// before its lease is replaced with a new term.
const heartbeatTimeout = 8 * time.Second

// unreadyGrace is how long a volume may be unable to fail over before status reports it. It equals readyGrace in
// admin/problems.
const unreadyGrace = 5 * time.Minute

// failoverPlanner is the part of a pass that decides about leases and failovers. Like the other parts, it does no I/O.
type failoverPlanner struct {
	*evidence
	*clock
	// mover moves the volumes off a home that shuts down.
	mover *mover
	// recheck is [pass.recheck].
	recheck map[string]bool
	// renewals says when this leader last renewed a term.
	renewals interface {
		Hearing(term string, now time.Time) lease.Hearing
	}
	// newKey returns the key for a new term.
	newKey func() []byte
}

// updateLease starts, keeps or ends the lease in the draft record v, and records why the volume would not fail over.
func (fp *failoverPlanner) updateLease(v *object.Volume) {
	p := fp.usage.Protection(v)
	if !p.Failover || v.Home == "" {
		fp.endLease(v)
		v.NoFailover = ""
		v.NoFailoverSince = 0
		return
	}
	group := fp.groupWithHomes(v)
	node, _ := fp.chooseSuccessor(group)
	if hasOpenLease(v) && fp.standbyReleasedLease(v) {
		fp.noteUnready(v, "its standby "+fp.name(v.Lease.Standby)+" was shut down or has restarted")
		fp.endLease(v)
	}
	// A new leader finds a dead home still marked as up, and must leave its lease as it is.
	home, asked := fp.disks.inventories[v.Home]
	answers := fp.up(v.Home) && asked && !home.failed
	if answers {
		fp.keepLease(v, node)
		fp.handOver(group, node)
	}
	if v.Lease != nil {
		fp.noteAge(v, p.MaxLoss)
		fp.reached(fp.now.Add(lease.Interval)) // decide again soon: a lease expires without any change of the store
	}
	_, why := fp.planFailover(group)
	if !answers && !hasOpenLease(v) {
		why = cmp.Or(v.NoFailover, why) // keep the reason that the volume had when its home was lost
	}
	fp.noteUnready(v, why)
	if why != "" && fp.mountsRuleOut(group) {
		// Only a user can change that, so status should report it without the usual grace period.
		v.NoFailoverSince = min(v.NoFailoverSince, fp.now.Add(-unreadyGrace).UnixNano())
	}
}

// hasOpenLease reports whether v has a lease that is not being ended.
func hasOpenLease(v *object.Volume) bool { return v.Lease != nil && !v.Lease.Ending }

// standbyReleasedLease reports whether the standby may have released the home from a lease that the record still shows
// as held. That happens when the standby's machine shuts down or has restarted.
func (fp *failoverPlanner) standbyReleasedLease(v *object.Volume) bool {
	standby, answered := fp.leaseOn(v, v.Lease.Standby)
	standbyForgot := v.Lease.Held && answered && standby.Term == ""
	return standby.Notice.Shutdown || standbyForgot
}

// noteUnready records why a volume would not fail over, and since when.
//
// A volume whose copies are too slow alternates between ready and not ready. If each ready moment reset the time, it
// would never be reported. So time spent ready only cancels an equal time spent not ready. While the volume is ready,
// NoFailoverSince is the time at which all of that time will have been cancelled.
func (fp *failoverPlanner) noteUnready(v *object.Volume, why string) {
	const most = int64(unreadyGrace) // with more, one slow copy after a repair would be reported
	switch now := fp.now.UnixNano(); {
	case why == "" && v.NoFailover != "":
		v.NoFailoverSince = now + min(max(now-v.NoFailoverSince, 0), most)
	case why != "" && v.NoFailover == "":
		v.NoFailoverSince = now - min(max(v.NoFailoverSince-now, 0), most)
	}
	v.NoFailover = why
}

// keepLease gives a volume whose home is up a lease with the given standby, or none if standby is "". A lease that
// needs a new term or names another standby has to end first.
func (fp *failoverPlanner) keepLease(v *object.Volume, standby string) {
	otherStandby := hasOpenLease(v) && v.Lease.Standby != standby && !fp.keepsLeaseForShutdown(v)
	mustEnd := v.Lease != nil && (v.Lease.Ending || otherStandby || fp.needsNewTerm(v))
	if mustEnd {
		fp.endLease(v)
	}
	if v.Lease == nil && standby != "" {
		v.Lease = &object.VolumeLease{Standby: standby, Key: fp.newKey()}
	}
	if v.Lease != nil && !v.Lease.Ending {
		home, _ := fp.leaseOn(v, v.Home)
		v.Lease.Held = v.Lease.Held || home.Enforced
	}
}

// endLease rules out a failover at once, but keeps the lease in the record until the home reports that it has dropped
// it. The home's process may be away for days, and its tasks would stop if the renewals ended before that.
func (fp *failoverPlanner) endLease(v *object.Volume) {
	if v.Lease == nil {
		return
	}
	v.Lease.Held = false
	v.Lease.Ending = true
	home, answered := fp.leaseOn(v, v.Home)
	homeHasDropped := answered && home.Term == "" && !fp.disks.inventories[v.Home].stale
	if homeHasDropped {
		v.Lease = nil
	}
}

// needsNewTerm reports whether the lease of a home that is up must be replaced: the home has rebooted, the term has
// expired, or the home's heartbeats do not reach the standby or the leader.
func (fp *failoverPlanner) needsNewTerm(v *object.Volume) bool {
	home, answered := fp.leaseOn(v, v.Home)
	announced := fp.noticeOf(v).Shutdown
	shouldEnforce := v.Lease.Held || announced
	forgotten := answered && shouldEnforce && !home.Enforced          // it has rebooted
	calledOff := home.Notice.Shutdown && fp.shutdownOf(v.Home) == nil // it announced a shutdown, but only the Skep process has exited
	if forgotten || calledOff {
		return true
	}
	if home.Lapsed || fp.noticeOf(v).Released {
		// If the home's disk has failed, a new term would only delay the failover. The home's own inventory is the best
		// source for that.
		return home.Lapsed && !slices.ContainsFunc(fp.groupWithHomes(v), func(m *object.Volume) bool {
			return stateIn(fp.disks.inventories[v.Home], m.ID).Notice.DiskFailed != 0
		})
	}
	silence := fp.leaderHearing(v).Silence
	standby, _ := fp.leaseOn(v, v.Lease.Standby)
	if onlyLeaderHears := standby.Hearing.Silence >= silence+heartbeatTimeout; onlyLeaderHears {
		return true // a lost quorum would stop the tasks
	}
	if !home.Begun || silence < heartbeatTimeout {
		return false
	}
	// The leader gets no heartbeats. A home that has just lost power is still marked as up, and must keep its lease for
	// the failover. So the term ends only if the home has responded to a poll that was sent at least heartbeatTimeout
	// after its last heartbeat, which proves that the node is alive. If the last poll is older, the home is polled
	// again.
	answerIsLater := fp.now.Sub(fp.disks.inventories[v.Home].asked) <= silence-heartbeatTimeout
	fp.recheck[v.Home] = fp.recheck[v.Home] || !answerIsLater
	return answerIsLater
}

// noteAge records whether the standby's copy was too old for a failover at the home's last heartbeat (Lease.Behind). It
// is stored because a new leader has never had a heartbeat from a lost home, and could not work it out. Such a leader
// may set the flag, but not clear it.
func (fp *failoverPlanner) noteAge(v *object.Volume, maxLoss time.Duration) {
	c := rules.CopyOn(v, v.Lease.Standby)
	tooOld := c == nil || c.Taken < fp.oldestAllowed(v, maxLoss)
	// Only the standby can tell a new leader when the home has stopped writing.
	_, standbyAnswered := fp.leaseOn(v, v.Lease.Standby)
	heardItself := fp.leaderHearing(v).Heard != 0
	knownBehind := tooOld && standbyAnswered
	if heardItself || knownBehind {
		v.Lease.Behind = tooOld
	}
}

// oldestAllowed returns the earliest point in time, by the home's clock, that a copy may show if v is to fail over to
// it. That is maxLoss before the last moment at which the home is known to have stored writes.
func (fp *failoverPlanner) oldestAllowed(v *object.Volume, maxLoss time.Duration) int64 {
	if fp.mustBeLossless(v) {
		// Unless the home has said when it stopped, no copy will do.
		return cmp.Or(fp.noticeOf(v).Stopped, math.MaxInt64)
	}
	return cmp.Or(fp.diskFailed(fp.groupWithHomes(v)), fp.lastHeard(v)) - int64(maxLoss)
}

// mustBeLossless reports whether only a copy with every write may take over: the home shuts down cleanly, and its disk
// has not failed.
func (fp *failoverPlanner) mustBeLossless(v *object.Volume) bool {
	return fp.shutsDownCleanly(v) && fp.diskFailed(fp.groupWithHomes(v)) == 0
}

// shutsDownCleanly reports whether v's home is being shut down, or was. Its shutdown notice may not have arrived, so the
// node's state is checked, too.
func (fp *failoverPlanner) shutsDownCleanly(v *object.Volume) bool {
	home, member := fp.snap.Nodes.Get(v.Home)
	left := member && object.NodeReasonOf(home.Status) == object.NodeLeft
	return left || fp.restarting(v.Home) || fp.noticeOf(v).Shutdown
}

// noticeOf merges what v's home has announced in the present term, such as a shutdown or a failed disk, to the leader
// and to the standby.
func (fp *failoverPlanner) noticeOf(v *object.Volume) lease.Notice {
	if v.Lease == nil {
		return lease.Notice{}
	}
	home, _ := fp.leaseOn(v, v.Home)
	standby, _ := fp.leaseOn(v, v.Lease.Standby)
	own := fp.leaderHearing(v)
	all := own.Notice.With(standby.Hearing.Notice).With(home.Notice)
	if own.Heard != 0 {
		all.DiskFailed = own.Notice.DiskFailed // an inventory may be from before the disk has recovered
	}
	return all
}

// diskFailed returns since when the home cannot store the writes to a volume of the group, by its own clock, or 0.
func (fp *failoverPlanner) diskFailed(group []*object.Volume) (since int64) {
	for _, v := range group {
		since = max(since, fp.noticeOf(v).DiskFailed)
	}
	return since
}

// lastHeard returns the time of the home's last heartbeat to the leader or the standby, by the home's clock, or 0.
func (fp *failoverPlanner) lastHeard(v *object.Volume) int64 {
	state, _ := fp.leaseOn(v, v.Lease.Standby)
	return max(fp.leaderHearing(v).Heard, state.Hearing.Heard)
}

// leaderHearing returns when this leader last renewed the present term of v's lease.
func (fp *failoverPlanner) leaderHearing(v *object.Volume) lease.Hearing {
	return fp.renewals.Hearing(lease.TermOf(v.Lease.Key), fp.now)
}

// leaseOn returns a node's state in the present term of v's lease, from its inventory. The state is zero if the node
// has another term or none. answered is false if there is no inventory.
func (fp *failoverPlanner) leaseOn(v *object.Volume, node string) (state lease.State, answered bool) {
	s, asked := fp.disks.inventories[node]
	state = stateIn(s, v.ID)
	if state.Term != lease.TermOf(v.Lease.Key) {
		state = lease.State{}
	}
	return state, asked && !s.failed
}

func stateIn(s nodeInventory, id string) lease.State {
	if i := slices.IndexFunc(s.Leases, func(l lease.State) bool { return l.Volume == id }); i >= 0 {
		return s.Leases[i]
	}
	return lease.State{}
}

// leaseRequests returns the requests that make the nodes' leases agree with the records.
func (fp *failoverPlanner) leaseRequests() (all []bgRequest) {
	add := func(node string, change volumerpc.LeaseChange) {
		all = append(all, bgRequest{bgKey: bgKey{setLease, node, change.ID}, again: lease.Interval, change: change})
	}
	// Send the terms to each home and standby that does not have them.
	for _, v := range fp.drafts {
		for node, terms := range fp.termsOf(v) {
			s, asked := fp.disks.inventories[node]
			current := stateIn(s, v.ID)
			done := current.Has(terms) && (node != v.Home || current.Enforced)
			lacksTerms := asked && !s.failed && !done
			if lacksTerms && fp.maySendTerms(v, node, current) {
				add(node, volumerpc.LeaseChange{ID: v.ID, Name: v.Name, Was: current.Term, Terms: &terms})
			}
		}
	}
	// End the leases that nodes have and no longer need. A change without Terms does that.
	for _, node := range slices.Sorted(maps.Keys(fp.disks.inventories)) {
		for _, current := range fp.disks.inventories[node].Leases {
			if fp.mayEnd(fp.byID[current.Volume], node, current) {
				add(node, volumerpc.LeaseChange{ID: current.Volume, Was: current.Term})
			}
		}
	}
	return all
}

// maySendTerms reports whether a node, whose lease is in the state current, may get the record's terms now. The standby
// gets them first, because the lease takes effect only when the standby renews it, too.
func (fp *failoverPlanner) maySendTerms(v *object.Volume, node string, current lease.State) bool {
	if node != v.Home {
		return current.Term == lease.TermOf(v.Lease.Key) || !fp.homeDependsOn(v, current)
	}
	standby, _ := fp.leaseOn(v, v.Lease.Standby)
	return !v.Lease.Ending && (standby.Term != "" || current.Term == lease.TermOf(v.Lease.Key))
}

// homeDependsOn reports whether a home may still need a standby's renewals for a term that is not in the record, as
// after a restore of the swarm. current is the standby's state in that term. v may be nil.
func (fp *failoverPlanner) homeDependsOn(v *object.Volume, current lease.State) bool {
	homeStillAsks := current.Hearing.Heard != 0 && current.Hearing.Silence < lease.Length
	if !homeStillAsks || v == nil {
		return homeStillAsks
	}
	home, asked := fp.disks.inventories[v.Home]
	homeUnknown := !asked || home.failed
	return homeUnknown || stateIn(home, v.ID).Term == current.Term
}

// mayEnd reports whether a node should forget its lease, which is in the state current. v is nil if the volume has no
// record.
func (fp *failoverPlanner) mayEnd(v *object.Volume, node string, current lease.State) bool {
	switch {
	case v == nil:
		return !fp.homeDependsOn(nil, current)
	case node == v.Home:
		ended := v.Lease == nil || v.Lease.Ending
		return ended || current.Term != lease.TermOf(v.Lease.Key)
	case current.Begun:
		// It is a former home. Its deadline keeps containers off its data until that has been set aside.
		d := fp.dirOn(v, node)
		noLongerHome := d == nil || d.Role != volumerpc.Home
		return fp.disks.known(place{v.ID, node}) && noLongerHome
	}
	isStandby := v.Lease != nil && v.Lease.Standby == node
	return !isStandby && !fp.homeDependsOn(v, current)
}

// termsOf returns the terms of a volume's lease for its home and its standby, if it has one.
func (fp *failoverPlanner) termsOf(v *object.Volume) map[string]lease.Terms {
	if v.Lease == nil {
		return nil
	}
	home := lease.Terms{Key: v.Lease.Key}
	for n := range fp.snap.Nodes.All() {
		mayRenew := n.ManagerStatus != nil || n.ID == v.Lease.Standby
		if addr := fp.snap.GossipAddr(n); addr.IsValid() && mayRenew {
			home.Ask = append(home.Ask, addr)
		}
	}
	slices.SortFunc(home.Ask, netip.Addr.Compare)
	return map[string]lease.Terms{v.Home: home, v.Lease.Standby: {Key: v.Lease.Key}}
}
