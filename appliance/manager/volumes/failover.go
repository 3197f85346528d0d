package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/net/lease"
	"skep/store"
	"skep/store/object"
	rules "skep/store/volumes"
)

// When a volume's home, the node that runs its tasks, is lost, the leader can make the copy on a standby node the new
// home. That is a failover: the same promotion that a user could ask for. A home that is only cut off would go on
// writing, so it runs its tasks under a lease that the leader and the standby renew, and kills them when that lapses
// (net/lease). The leader promotes only when both have renewed nothing for [lease.Wait]. A home whose disk has failed
// is still heard. The leader dismisses it, and promotes when the home says that its tasks are dead.
//
// The volumes that a task mounts together are a group, and fail over together or not at all.

// takeover is a group of volumes that is to fail over.
type takeover struct {
	// group has the records in the snapshot of the decision.
	group []*object.Volume
	// heard is when the home was last heard, and oldest the instant of the oldest copy that may be promoted. Both are by
	// the home's clock.
	heard, oldest int64
	// lossless is set if such a copy has every write.
	lossless bool
	// dismiss is set while the home still has a lease. It is dismissed only if the promotion would succeed.
	dismiss bool
}

// cannotServe reports whether the home of a group is down, or has said that its disk has failed.
func (g *guardian) cannotServe(group []*object.Volume) bool {
	return g.gone(group[0].Home) || g.diskFailed(group) != 0
}

// verdict decides the failover of a group. due is nil unless there is something to do now. why is what users are
// told: the reason for which the group does not fail over, or would not, or "".
func (g *guardian) verdict(group []*object.Volume) (due *takeover, why string) {
	first := group[0]
	node, why := g.successor(group)
	if why == "" {
		why = g.unready(group)
	}
	switch {
	case why != "":
		return nil, why
	case node != first.Lease.Standby:
		return nil, "its standby " + g.name(first.Lease.Standby) + " cannot take over, and no other standby takes part in its failover lease"
	case !g.cannotServe(group):
		// After a deploy the lease stays, but the standby is not ready until it has the new image.
		return nil, cmp.Or(g.pendingImage(group, node), g.pendingPath(group, node))
	}
	standby, _ := g.leaseOn(first, node)
	lostFor := standby.Hearing.Silence
	leased := slices.ContainsFunc(group, func(v *object.Volume) bool { return !g.leaseLapsed(v) })
	if failed := g.diskFailed(group); failed != 0 && !g.endsInOrder(first) {
		lostFor += time.Duration(max(standby.Hearing.Heard-failed, 0))
	} else if leased {
		return nil, g.stillHeard(first)
	}
	if lostFor < rules.FailoverWait(g.snap, g.usage, first) {
		return nil, ""
	}
	due = &takeover{lossless: g.losesNothing(first), dismiss: leased}
	for _, v := range group {
		stored, _ := g.snap.Volumes.Get(v.ID)
		due.group = append(due.group, stored)
		due.heard = max(due.heard, g.lastHeard(v))
		due.oldest = max(due.oldest, g.oldestAllowed(v, g.usage.Protection(v).MaxLoss))
	}
	return due, g.results[errandKey{failOver, node, first.ID}].err
}

// stillHeard returns a reason if the lease of a home that is down goes on being renewed, and otherwise "".
func (g *guardian) stillHeard(v *object.Volume) string {
	home, _ := g.snap.Nodes.Get(v.Home)
	recent := min(lease.Length/2, g.now.Sub(time.Unix(0, home.StateSince))-unheard)
	standby, answered := g.leaseOn(v, v.Lease.Standby)
	switch own := g.hearing(v); {
	case answered && standby.Hearing.Silence < recent:
		return fmt.Sprintf("%s still receives heartbeats from %s, so the tasks there may still be running", g.name(v.Lease.Standby), g.name(v.Home))
	case own.Heard != 0 && own.Silence < recent:
		return fmt.Sprintf("the leader still receives heartbeats from %s, so the tasks there may still be running", g.name(v.Home))
	}
	return ""
}

// takeovers returns an errand for each group that is to fail over now.
func (g *guardian) takeovers() (all []errand) {
	for _, v := range g.drafts {
		if v.Lease == nil || !g.surveyed(v) {
			continue
		}
		group := g.housed(v)
		if v != group[0] || !g.cannotServe(group) { // a group gets one errand, under the ID of its first volume
			continue
		}
		if t, _ := g.verdict(group); t != nil {
			all = append(all, errand{errandKey: errandKey{failOver, v.Lease.Standby, v.ID}, again: errandPause, takeover: t})
		}
	}
	return all
}

// leaseLapsed reports whether the lease of a volume has certainly lapsed. Neither the standby nor the leader may have
// renewed it during the same period of [lease.Wait]. The standby's period ends at its last report, so the leader must
// have been silent for that long plus the age of the report.
func (g *guardian) leaseLapsed(v *object.Volume) bool {
	if g.noticeOf(v).Released {
		return true
	}
	state, _ := g.leaseOn(v, v.Lease.Standby)
	sinceReport := g.now.Sub(g.disks.surveys[v.Lease.Standby].asked)
	standbySilent := state.Hearing.Heard != 0 && state.Hearing.Silence >= lease.Wait
	return standbySilent && g.hearing(v).Silence >= lease.Wait+sinceReport
}

// failOver promotes the standby's copies. It changes nothing if a record has changed since s.
func (k *keeper) failOver(ctx context.Context, s *store.Snapshot, t *takeover) error {
	first := t.group[0]
	node := first.Lease.Standby
	for _, v := range t.group {
		if err := prepare(ctx, k.Nodes, s, v, node); err != nil {
			return err
		}
	}
	pieces, err := k.Nodes.Pieces(ctx, node, volumerpc.Measure{})
	if err != nil {
		return err
	}
	tx, err := t.promote(s, pieces, time.Now())
	if err != nil {
		return err
	}
	if t.dismiss {
		for _, v := range t.group {
			k.grantor.Dismiss(lease.TermOf(v.Lease.Key))
		}
		return nil
	}
	if _, err = k.Store.Propose(ctx, tx); errors.Is(err, store.ErrSequence) {
		return nil // a record or the home's node has changed, so the next round decides again
	}
	if err == nil {
		k.Logger.WarnContext(ctx, "volume failed over to its standby", "volume", first.Name, "from", rules.NodeName(s, first.Home), "to", rules.NodeName(s, node))
	}
	return err
}

// promote returns the transaction of a failover. pieces are all directories and earlier states that the standby has.
func (t *takeover) promote(s *store.Snapshot, pieces []rules.Piece, now time.Time) (*store.Tx, error) {
	first := t.group[0]
	// Data that was set aside, or is of a former swarm, is only for a user to choose.
	own := slices.DeleteFunc(slices.Clone(pieces), func(p rules.Piece) bool {
		return p.Role == rules.Aside || !slices.ContainsFunc(t.group, func(v *object.Volume) bool { return p.ID == v.ID && p.Epoch == v.Epoch })
	})
	promotions, err := rules.Promotions(s, first, own, rules.Choice{Node: first.Lease.Standby, Fenced: true})
	if err != nil {
		return nil, err
	}
	tx := store.Begin(s)
	for _, v := range t.group {
		i := slices.IndexFunc(promotions, func(p rules.Promotion) bool { return p.Volume.ID == v.ID })
		hasCopy := i >= 0 && promotions[i].Taken != 0
		if !hasCopy || promotions[i].Taken < t.oldest {
			return nil, fmt.Errorf("%s has no copy of volume %s that is recent enough for max_loss", rules.NodeName(s, first.Lease.Standby), v.Name)
		}
		// A database might not recover from a log that is older than its data.
		if promotions[i].Taken != promotions[0].Taken {
			return nil, fmt.Errorf("%s has no copies of the volumes %s and %s from the same point in time", rules.NodeName(s, first.Lease.Standby), first.Name, v.Name)
		}
		promoted := rules.Promoted(s, promotions[i], own)
		heard := max(t.heard, promotions[i].Taken+1)
		if t.lossless {
			heard = promotions[i].Taken
		}
		promoted.FailedOver = &object.Failover{
			From: v.Home, Epoch: promoted.Epoch, Taken: promotions[i].Taken, Heard: heard, Fenced: heard + int64(lease.Length), At: now.UnixNano(),
		}
		tx.Update(promoted)
	}
	home, _ := s.Nodes.Get(first.Home)
	// Fail the transaction if the home's node has changed: a home that is back has newer data than the copy.
	tx.There(home)
	return tx, nil
}
