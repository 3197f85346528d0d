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

// A swarm volume has its data, and runs its tasks, on one node: its home. A standby is another node that keeps a copy.
// If the home is lost, the leader can make the standby the new home ("promote" its copy) without a user. That is a
// failover. The volumes that a task mounts together are a group, and fail over together or not at all.
//
// The danger is a home that is only disconnected, and keeps writing. The home therefore runs its tasks under a lease
// (net/lease). It sends a heartbeat to the leader and the standby every second, and kills the tasks if neither has
// responded for [lease.Length]. The leader promotes the copy only when neither has received a heartbeat for
// [lease.Wait], which is a little longer.
//
// A home whose disk has failed still sends heartbeats, so its lease would never expire. The leader dismisses it, which
// means that it tells the home to stop, and promotes the copy when the home reports that its tasks are dead.
//
// The code uses three measures of time. The first two are fields of the [lease.Hearing] that the leader and the standby
// each keep:
//   - Heard is the time of the last heartbeat, by the home's clock. It is 0 if none has arrived.
//   - Silence is how long ago that heartbeat arrived, by the receiver's clock. The leader learns the standby's value by
//     polling, so that value is as old as the standby's last report.
//   - Taken is the point in time that a copy shows, by the home's clock. Later writes are not in the copy.
//
// The methods of failoverPlanner decide, without I/O, and [controller.failOver] acts. They read a [store.Snapshot] of
// the swarm's state, in which each volume has a record, its [object.Volume].

// failoverPlan describes a failover that is due.
type failoverPlan struct {
	// group has the volumes' records as they were stored when the failover was planned.
	group []*object.Volume
	// heard is the time of the home's last heartbeat. oldest is the earliest Taken that a promoted copy may have, which
	// normally follows from the volume's option max_loss. Both are Unix nanoseconds by the home's clock.
	heard, oldest int64
	// lossless is set if the home was shut down cleanly. oldest is then the time at which its tasks stopped, so a copy
	// that is recent enough has every write.
	lossless bool
	// dismiss is set if the home's disk has failed and its lease is still valid. The home must then be dismissed first.
	dismiss bool
}

// cannotServe reports whether the home of a group is down, or has said that its disk has failed.
func (fp *failoverPlanner) cannotServe(group []*object.Volume) bool {
	return fp.gone(group[0].Home) || fp.diskFailed(group) != 0
}

// planFailover decides whether a group fails over now, and returns a plan if so.
//
// It is also called while the home is healthy, so that "skep status" can warn in advance. why is the text for that: the
// obstacle that blocks the failover of a lost home, or that would block it if the home were lost now. With a plan, why
// is the error of the previous attempt, if any. Both results are empty if the group is ready to fail over, and the home
// is either healthy or has not been lost for long enough.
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
		// The home is healthy, so only warn. After a deploy the lease stays, but the standby is not ready until it has
		// the new image and has confirmed the sources of bind mounts.
		return nil, cmp.Or(fp.pendingImage(group, node), fp.pendingPath(group, node))
	}
	// The home is lost. Two waits remain, which run concurrently: until the lease has expired, so that the tasks have
	// certainly stopped, and until the home has been lost for the volume's option failover_after.
	standby, _ := fp.leaseOn(first, node)
	lostFor := standby.Hearing.Silence
	leased := slices.ContainsFunc(group, func(v *object.Volume) bool { return !fp.leaseLapsed(v) })
	if failed := fp.diskFailed(group); failed != 0 && !fp.shutsDownCleanly(first) {
		// A home with a failed disk still sends heartbeats, so Silence stays near zero. Adding the time from the
		// failure to the last heartbeat makes lostFor count from the failure. The lease is not waited for, because the
		// leader dismisses the home.
		lostFor += time.Duration(max(standby.Hearing.Heard-failed, 0))
	} else if leased {
		return nil, fp.whyLeaseAlive(first)
	}
	if lostFor < fp.usage.Protection(first).FailoverAfter {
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

// whyLeaseAlive explains why a failover is stuck if the swarm has marked the home as down, but its lease heartbeats
// still arrive, as in a partial network failure. It returns "" if the lease is simply running out. The result is only a
// message for users; [failoverPlanner.leaseLapsed] decides whether a failover is safe.
func (fp *failoverPlanner) whyLeaseAlive(v *object.Volume) string {
	home, _ := fp.snap.Nodes.Get(v.Home)
	// A heartbeat shows that the home is alive only if it meets two conditions: it arrived within the last half of a
	// lease, and more than heartbeatTimeout after the node was marked as down (StateSince). Without the second, the
	// last heartbeats of a node that has just died would count. Just after the node is marked, recent is negative, and
	// no heartbeat counts.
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

// failoverRequests returns a background request (background.go) for each group that should fail over now. fp.drafts are
// the planner's working copies of all volume records.
func (fp *failoverPlanner) failoverRequests() (all []bgRequest) {
	for _, v := range fp.drafts {
		// Without a lease there is no safe failover. And nothing is decided until each reachable node of the volume has
		// been polled for what is on its disk.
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

// leaseLapsed reports whether the tasks on a volume's home have certainly stopped, because the lease was released or
// has expired.
//
// Either node can renew the lease, so it has expired only if the standby and the leader were both silent during the
// same period of [lease.Wait]. The standby's silence is known only up to its last report. If that report is 3 s old,
// the period ended 3 s ago, and the leader must have been silent for lease.Wait plus 3 s.
func (fp *failoverPlanner) leaseLapsed(v *object.Volume) bool {
	// A notice is what the home has said about itself. Released is its reply to a dismissal: it has killed the tasks.
	if fp.noticeOf(v).Released {
		return true
	}
	state, _ := fp.leaseOn(v, v.Lease.Standby)
	sinceReport := fp.now.Sub(fp.disks.inventories[v.Lease.Standby].asked)
	// If Heard is 0, the standby may have restarted, and forgotten the heartbeats that it responded to before.
	standbySilent := state.Hearing.Heard != 0 && state.Hearing.Silence >= lease.Wait
	return standbySilent && fp.leaderHearing(v).Silence >= lease.Wait+sinceReport
}

// failOver carries out a plan that was made from the snapshot s. It has the standby pull the images and list its data,
// and then promotes its copies in one transaction. It changes nothing if a record has changed since s.
func (ctl *controller) failOver(ctx context.Context, s *store.Snapshot, t *failoverPlan) error {
	first := t.group[0]
	node := first.Lease.Standby
	for _, v := range t.group {
		if err := prepareNode(ctx, ctl.Nodes, s, v, node); err != nil {
			return err
		}
	}
	dirs, err := ctl.Nodes.DataDirs(ctx, node, volumerpc.Measure{})
	if err != nil {
		return err
	}
	tx, err := t.promote(s, dirs, time.Now())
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

// promote returns the transaction of a failover, or an error if the standby's data is not good enough. dirs lists all
// volume data on the standby: its current copies, earlier states of them, and data that was set aside.
func (t *failoverPlan) promote(s *store.Snapshot, dirs []rules.DataDir, now time.Time) (*store.Tx, error) {
	first := t.group[0]
	// Only copies of the present home count; the epoch increases with each change of home. Other data, such as a
	// directory that was set aside (kept for the user) or is from a former swarm, may be chosen only by a user.
	own := slices.DeleteFunc(slices.Clone(dirs), func(d rules.DataDir) bool {
		return d.Role == rules.Aside || !slices.ContainsFunc(t.group, func(v *object.Volume) bool { return d.ID == v.ID && d.Epoch == v.Epoch })
	})
	// This is the same choice of data as for "skep volume promote". Fenced says that the old home can no longer write.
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
	// There makes the transaction fail if the home's node object has changed since s. The home may be back, and then
	// has newer data than the copy.
	tx.There(home)
	return tx, nil
}
