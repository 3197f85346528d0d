package volumes

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/net/lease"
	"skep/store/object"
	rules "skep/store/volumes"
)

// A volume has a lease only while it could fail over, because a lease can stop its tasks. net/lease has the
// argument for the rules of this file.

// unheard is how long a home's requests to renew its lease may fail to arrive, although the home answers
// over its session, before it gets a new term.
const unheard = 8 * time.Second

// guardian is the part of a round that decides about leases and failovers. It does no I/O either.
type guardian struct {
	*round
	// results are those of errands, promises are this leader's, and newKey returns the key for a new
	// term of a lease.
	results  map[errandKey]result
	promises interface {
		Hearing(term string, now time.Time) lease.Hearing
	}
	newKey func() []byte
}

// guard keeps the lease of a volume, and records why it would not fail over.
func (g *guardian) guard(v *object.Volume) {
	p := g.usage.Protection(v)
	if !p.Failover || v.Home == "" {
		g.endLease(v)
		v.NoFailover, v.NoFailoverSince = "", 0
		return
	}
	group := g.housed(v)
	node, why := g.successor(group)
	// A new leader finds a dead home still marked as up, and must leave its lease as it is.
	home, asked := g.disks.surveys[v.Home]
	switch {
	case g.up(v.Home) && asked && !home.failed:
		g.keepLease(v, node)
	case v.Lease == nil || v.Lease.Ending:
		why = cmp.Or(v.NoFailover, why) // it was not ready when its home was lost, and that is what counts
	}
	if v.Lease != nil {
		g.noteAge(v, p.MaxLoss)
		g.reached(g.now.Add(lease.Interval)) // silences grow without any change of the store
	}
	if why == "" {
		why = g.unready(group)
	}
	if why == "" && g.gone(v.Home) {
		why = g.heldUp(group)
	}
	g.noteUnready(v, why)
}

// noteUnready records why a volume would not fail over, and since when.
//
// A volume whose copies are too slow alternates between ready and not ready. If each ready moment reset the
// time, it would never be reported. So time spent ready only cancels an equal time spent not ready. While
// the volume is ready, NoFailoverSince is the instant at which all of that time will have been cancelled.
func (g *guardian) noteUnready(v *object.Volume, why string) {
	// This equals readyGrace in admin/problems. With more, one slow copy after a repair would be reported.
	const most = int64(5 * time.Minute)
	switch now := g.now.UnixNano(); {
	case why == "" && v.NoFailover != "":
		v.NoFailoverSince = now + min(max(now-v.NoFailoverSince, 0), most)
	case why != "" && v.NoFailover == "":
		v.NoFailoverSince = now - min(max(v.NoFailoverSince-now, 0), most)
	}
	v.NoFailover = why
}

// keepLease gives a volume whose home is up a lease with the given standby, or none if standby is "". A lease
// that is spent or names another standby has to end first.
func (g *guardian) keepLease(v *object.Volume, standby string) {
	if l := v.Lease; l != nil && (l.Ending || l.Standby != standby || g.spent(v)) {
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

// endLease gives up the failover at once. The promises go on until the home has let go of the lease,
// because its process may be away for days, and its tasks would stop without them.
func (g *guardian) endLease(v *object.Volume) {
	if v.Lease == nil {
		return
	}
	v.Lease.Held, v.Lease.Ending = false, true
	if home, answered := g.leaseOn(v, v.Home); answered && home.Term == "" && !g.disks.surveys[v.Home].stale {
		v.Lease = nil
	}
}

// spent reports whether a home that is up needs a new term to go on.
func (g *guardian) spent(v *object.Volume) bool {
	home, answered := g.leaseOn(v, v.Home)
	forgotten := answered && v.Lease.Held && !home.Enforced // it has rebooted
	if forgotten || home.Lapsed {
		return true
	}
	silence := g.hearing(v).Silence
	standby, _ := g.leaseOn(v, v.Lease.Standby)
	if onlyLeaderHears := standby.Hearing.Silence >= silence+unheard; onlyLeaderHears {
		return true // a lost quorum would stop the tasks
	}
	if !home.Begun || silence < unheard {
		return false
	}
	// A home that has just lost power is still up. Only an answer from after the silence shows that it lives.
	answerIsLater := g.now.Sub(g.disks.surveys[v.Home].asked) <= silence-unheard
	g.recheck[v.Home] = g.recheck[v.Home] || !answerIsLater
	return answerIsLater
}

// noteAge records whether the standby's copy was too old when the home was last heard. It is in the record
// for the next leader, who will not have heard that home.
func (g *guardian) noteAge(v *object.Volume, maxLoss time.Duration) {
	c := rules.CopyOn(v, v.Lease.Standby)
	tooOld := c == nil || time.Duration(g.lastHeard(v)-c.Taken) > maxLoss
	if heardItself := g.hearing(v).Heard != 0; heardItself || tooOld {
		v.Lease.Behind = tooOld
	}
}

// lastHeard returns the time of day of a home when the leader or the standby last heard it, or 0.
func (g *guardian) lastHeard(v *object.Volume) int64 {
	state, _ := g.leaseOn(v, v.Lease.Standby)
	return max(g.hearing(v).Heard, state.Hearing.Heard)
}

func (g *guardian) hearing(v *object.Volume) lease.Hearing {
	return g.promises.Hearing(lease.TermOf(v.Lease.Key), g.now)
}

// leaseOn returns what a node has of the present term of a volume's lease, and whether the node has said.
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
	for _, v := range g.drafts {
		for node, terms := range g.termsOf(v) {
			s, asked := g.disks.surveys[node]
			has := stateIn(s, v.ID)
			done := has.Has(terms) && (node != v.Home || has.Enforced)
			if asked && !s.failed && !done && g.mayTake(v, node, has) {
				add(node, volumerpc.LeaseChange{ID: v.ID, Name: v.Name, Was: has.Term, Terms: &terms})
			}
		}
	}
	for _, node := range slices.Sorted(maps.Keys(g.disks.surveys)) {
		for _, has := range g.disks.surveys[node].Leases {
			if g.mayEnd(g.byID[has.Volume], node, has) {
				add(node, volumerpc.LeaseChange{ID: has.Volume, Was: has.Term})
			}
		}
	}
	return all
}

// mayTake reports whether a node is to be given its terms. The standby gets them first, because the lease
// begins only when it has promised, too.
func (g *guardian) mayTake(v *object.Volume, node string, has lease.State) bool {
	if node != v.Home {
		return has.Term == lease.TermOf(v.Lease.Key) || !g.keepsAlive(v, has)
	}
	standby, _ := g.leaseOn(v, v.Lease.Standby)
	return !v.Lease.Ending && (standby.Term != "" || has.Term == lease.TermOf(v.Lease.Key))
}

// keepsAlive reports whether a home may still depend on a standby's promises for a term that the record
// lacks, as after a restore of the swarm. v may be nil.
func (g *guardian) keepsAlive(v *object.Volume, has lease.State) bool {
	homeStillAsks := has.Hearing.Heard != 0 && has.Hearing.Silence < lease.Length
	if !homeStillAsks || v == nil {
		return homeStillAsks
	}
	home, asked := g.disks.surveys[v.Home]
	return !asked || home.failed || stateIn(home, v.ID).Term == has.Term
}

// mayEnd reports whether a node is to forget a lease. v may be nil.
func (g *guardian) mayEnd(v *object.Volume, node string, has lease.State) bool {
	switch {
	case v == nil:
		return !g.keepsAlive(nil, has)
	case node == v.Home:
		return v.Lease == nil || v.Lease.Ending || has.Term != lease.TermOf(v.Lease.Key)
	case has.Begun:
		// It is a former home. Its deadline keeps containers off its data until that has been set aside.
		d := g.dirOn(v, node)
		return g.disks.known(place{v.ID, node}) && (d == nil || d.Role != volumerpc.Home)
	}
	isStandby := v.Lease != nil && v.Lease.Standby == node
	return !isStandby && !g.keepsAlive(v, has)
}

// termsOf returns the terms of a volume's lease for its home and its standby, if it has one.
func (g *guardian) termsOf(v *object.Volume) map[string]lease.Terms {
	if v.Lease == nil {
		return nil
	}
	home := lease.Terms{Key: v.Lease.Key}
	for n := range g.snap.Nodes.All() {
		if addr := g.snap.GossipAddr(n); addr.IsValid() && (n.ManagerStatus != nil || n.ID == v.Lease.Standby) {
			home.Ask = append(home.Ask, addr)
		}
	}
	slices.SortFunc(home.Ask, netip.Addr.Compare)
	return map[string]lease.Terms{v.Home: home, v.Lease.Standby: {Key: v.Lease.Key}}
}
