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

// When a volume's home node is lost, the leader can make the copy on a standby node the new home. That is a failover:
// the same promotion that a user could request. The danger is a home that is only disconnected, and keeps writing. The
// home therefore runs its tasks under a lease that the leader or the standby must keep renewing, and kills them when
// the lease expires (net/lease). The leader promotes the copy only when neither has renewed the lease for [lease.Wait].
//
// A home whose disk has failed still sends heartbeats, so its lease would never expire. The leader dismisses it, which
// means that it tells the home to stop, and promotes the copy when the home reports that its tasks are dead.
//
// The volumes that a task mounts together are a group, and fail over together or not at all.

// failoverPlan describes a failover that is due.
type failoverPlan struct {
	// group has the records in the snapshot of the decision.
	group []*object.Volume
	// heard is the time of the home's last heartbeat, and oldest the snapshot time of the oldest copy that may be
	// promoted. Both are by the home's clock.
	heard, oldest int64
	// lossless is set if such a copy has every write.
	lossless bool
	// dismiss is set while the home still has a lease. It is dismissed only if the promotion would succeed.
	dismiss bool
}

// cannotServe reports whether the home of a group is down, or has said that its disk has failed.
func (fp *failoverPlanner) cannotServe(group []*object.Volume) bool {
	return fp.gone(group[0].Home) || fp.diskFailed(group) != 0
}

// planFailover decides whether a group fails over. due is nil unless there is something to do now. why is shown to
// users: the reason why the group does not, or could not, fail over, or "".
func (fp *failoverPlanner) planFailover(group []*object.Volume) (due *failoverPlan, why string) {
	first := group[0]
	node, why := fp.chooseSuccessor(group)
	if why == "" {
		why = fp.whyLeaseNotReady(group)
	}
	switch {
	case why != "":
		return nil, why
	case node != first.Lease.Standby:
		return nil, "its standby " + fp.name(first.Lease.Standby) + " cannot take over, and no other standby takes part in its failover lease"
	case !fp.cannotServe(group):
		// After a deploy the lease stays, but the standby is not ready until it has the new image.
		return nil, cmp.Or(fp.pendingImage(group, node), fp.pendingPath(group, node))
	}
	// The home is lost. The failover still waits until its tasks have certainly stopped, and until it has been lost for
	// failover_after.
	standby, _ := fp.leaseOn(first, node)
	lostFor := standby.Hearing.Silence
	leased := slices.ContainsFunc(group, func(v *object.Volume) bool { return !fp.leaseLapsed(v) })
	if failed := fp.diskFailed(group); failed != 0 && !fp.shutsDownCleanly(first) {
		// A home with a failed disk still sends heartbeats, so the wait counts from the failure. Its lease is not waited
		// for, because the leader dismisses it.
		lostFor += time.Duration(max(standby.Hearing.Heard-failed, 0))
	} else if leased {
		return nil, fp.whyLeaseAlive(first)
	}
	if lostFor < rules.FailoverWait(fp.snap, fp.usage, first) {
		return nil, ""
	}
	due = &failoverPlan{lossless: fp.mustBeLossless(first), dismiss: leased}
	for _, v := range group {
		stored, _ := fp.snap.Volumes.Get(v.ID)
		due.group = append(due.group, stored)
		due.heard = max(due.heard, fp.lastHeard(v))
		due.oldest = max(due.oldest, fp.oldestAllowed(v, fp.usage.Protection(v).MaxLoss))
	}
	return due, fp.results[bgKey{failOver, node, first.ID}].err
}

// whyLeaseAlive returns an explanation if a home is marked as down but its lease is still being renewed, and otherwise
// "".
func (fp *failoverPlanner) whyLeaseAlive(v *object.Volume) string {
	home, _ := fp.snap.Nodes.Get(v.Home)
	recent := min(lease.Length/2, fp.now.Sub(time.Unix(0, home.StateSince))-heartbeatTimeout)
	standby, answered := fp.leaseOn(v, v.Lease.Standby)
	switch own := fp.leaderHearing(v); {
	case answered && standby.Hearing.Silence < recent:
		return fmt.Sprintf("%s still receives heartbeats from %s, so the tasks there may still be running", fp.name(v.Lease.Standby), fp.name(v.Home))
	case own.Heard != 0 && own.Silence < recent:
		return fmt.Sprintf("the leader still receives heartbeats from %s, so the tasks there may still be running", fp.name(v.Home))
	}
	return ""
}

// failoverRequests returns a request for each group that should fail over now.
func (fp *failoverPlanner) failoverRequests() (all []bgRequest) {
	for _, v := range fp.drafts {
		if v.Lease == nil || !fp.polled(v) {
			continue
		}
		group := fp.groupWithHomes(v)
		if v != group[0] || !fp.cannotServe(group) { // a group gets one request, under the ID of its first volume
			continue
		}
		if t, _ := fp.planFailover(group); t != nil {
			all = append(all, bgRequest{bgKey: bgKey{failOver, v.Lease.Standby, v.ID}, again: bgRetry, plan: t})
		}
	}
	return all
}

// leaseLapsed reports whether the lease of a volume has certainly expired. Neither the standby nor the leader may have
// renewed it during the same period of [lease.Wait]. The standby's period ends at its last report, so the leader must
// have been silent for that long plus the age of the report.
func (fp *failoverPlanner) leaseLapsed(v *object.Volume) bool {
	if fp.noticeOf(v).Released {
		return true
	}
	state, _ := fp.leaseOn(v, v.Lease.Standby)
	sinceReport := fp.now.Sub(fp.disks.inventories[v.Lease.Standby].asked)
	standbySilent := state.Hearing.Heard != 0 && state.Hearing.Silence >= lease.Wait
	return standbySilent && fp.leaderHearing(v).Silence >= lease.Wait+sinceReport
}

// failOver promotes the standby's copies. It changes nothing if a record has changed since s.
func (ctl *controller) failOver(ctx context.Context, s *store.Snapshot, t *failoverPlan) error {
	first := t.group[0]
	node := first.Lease.Standby
	for _, v := range t.group {
		if err := prepareNode(ctx, ctl.Nodes, s, v, node); err != nil {
			return err
		}
	}
	pieces, err := ctl.Nodes.Pieces(ctx, node, volumerpc.Measure{})
	if err != nil {
		return err
	}
	tx, err := t.promote(s, pieces, time.Now())
	if err != nil {
		return err
	}
	// The promotion would succeed, but the home still holds its lease. Only tell it to stop: a later pass promotes the
	// copy once the lease is released.
	if t.dismiss {
		for _, v := range t.group {
			ctl.grantor.Dismiss(lease.TermOf(v.Lease.Key))
		}
		return nil
	}
	if _, err = ctl.Store.Propose(ctx, tx); errors.Is(err, store.ErrSequence) {
		return nil // a record or the home's node has changed, so the next pass decides again
	}
	if err == nil {
		ctl.Logger.WarnContext(ctx, "volume failed over to its standby", "volume", first.Name, "from", rules.NodeName(s, first.Home), "to", rules.NodeName(s, node))
	}
	return err
}

// promote returns the transaction of a failover. pieces are all directories and earlier states that the standby has.
func (t *failoverPlan) promote(s *store.Snapshot, pieces []rules.Piece, now time.Time) (*store.Tx, error) {
	first := t.group[0]
	// Only a user may choose data that was set aside, or that is from a former swarm.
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
			return nil, fmt.Errorf("%s has no copy of volume %s that is recent enough for max_loss, the volume's limit on lost writes", rules.NodeName(s, first.Lease.Standby), v.Name)
		}
		// A database might not recover from a log that is older than its data.
		if promotions[i].Taken != promotions[0].Taken {
			return nil, fmt.Errorf("%s has no copies of the volumes %s and %s from the same point in time", rules.NodeName(s, first.Lease.Standby), first.Name, v.Name)
		}
		promoted := rules.Promoted(s, promotions[i], own)
		// Writes between Taken and Heard are reported as lost, so the two are equal only if no write can be missing.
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
