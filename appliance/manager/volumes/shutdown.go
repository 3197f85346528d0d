package volumes

import (
	"fmt"
	"slices"
	"time"

	"skep/store/homes"
	"skep/store/object"
	rules "skep/store/volumes"
)

// A clean shutdown of a volume's home, the node with its data, should lose no writes. The node enters maintenance,
// which stops its tasks, and reports in its inventory (its response to the leader's polls) since when nothing has
// written to each volume. A volume with automatic failover then moves to a standby, a node with a copy. The standbys of
// any other get a final sync of the data. The node delays its shutdown for the volumes that
// [rules.Shutdown.Pending] returns.

// finalSyncPause replaces max_pause in a final sync, which has no task to freeze.
const finalSyncPause = time.Hour

// restarting reports whether a node is in maintenance.
func (e *evidence) restarting(node string) bool {
	n, ok := e.snap.Nodes.Get(node)
	return ok && homes.Restarting(n)
}

// leavesForMaintenance reports whether v's home is in maintenance, and v does not wait for that to end.
func (e *evidence) leavesForMaintenance(v *object.Volume) bool {
	return e.restarting(v.Home) && rules.MovesBeforeShutdown(e.usage, v)
}

// inMaintenanceWithoutShutdown reports whether a node has said, since its maintenance began, that it is not shutting
// down. A user has then begun the maintenance, as is necessary on a machine without systemd.
func (e *evidence) inMaintenanceWithoutShutdown(node string) bool {
	n, ok := e.snap.Nodes.Get(node)
	inventory := e.disks.inventories[node]
	isCurrent := ok && !inventory.failed && inventory.asked.After(n.UpdatedAt)
	return isCurrent && inventory.Shutdown == nil
}

// shutdownOf returns what a node reports about its shutdown, or nil if it is not shutting down.
func (e *evidence) shutdownOf(node string) *rules.Shutdown { return e.disks.inventories[node].Shutdown }

// noteStop copies into the record since when the home's writers have stopped for a shutdown, so that a promotion can tell
// whether it loses writes. Without an inventory from the home, the record stays as it is.
func (e *evidence) noteStop(v *object.Volume) {
	if !e.up(v.Home) || !e.disks.known(place{v.ID, v.Home}) {
		return
	}
	v.Stopped = 0
	if d := e.shutdownOf(v.Home); d != nil {
		v.Stopped = d.Stopped[v.ID]
	}
}

// finalSyncDue reports whether the tasks of a volume in batch have stopped for a shutdown, and the node's copy is from
// before that.
func (e *evidence) finalSyncDue(batch []*object.Volume, node string) bool {
	return slices.ContainsFunc(batch, func(v *object.Volume) bool {
		d := e.shutdownOf(v.Home)
		writersStopped := d != nil && d.Stopped[v.ID] != 0
		return writersStopped && d.Lacks(v, rules.CopyOn(v, node))
	})
}

// handOver moves a group from a home that shuts down to its standby, once its writers have stopped. Unlike a failover, a
// move waits for no lease, and leaves a copy on the old home instead of data that is set aside. standby is the node to
// which the group would fail over, or "".
func (fp *failoverPlanner) handOver(group []*object.Volume, standby string) {
	d := fp.shutdownOf(group[0].Home)
	if d == nil {
		return
	}
	if standby == "" {
		standby, _ = fp.nextHome(group) // the home still votes, so a move also works in a swarm with too few managers
	}
	stays := func(v *object.Volume) bool {
		movable := v.Move == nil && rules.MovesBeforeShutdown(fp.usage, v)
		return !movable || !fp.confirmed(v) || !fp.canFinishMove(v, standby, d)
	}
	// If all machines shut down at once, the tasks could not start on the standby either.
	if fp.shutdownOf(standby) != nil || slices.ContainsFunc(group, stays) {
		return
	}
	id := fmt.Sprintf("%s-%d", group[0].ID, fp.snap.Index)
	fp.mover.begin(group, object.VolumeMove{ID: id, To: standby, Phase: object.MoveStopping, Started: fp.now.UnixNano()})
}

// canFinishMove reports whether one more sync completes a move of v to a node. d describes the shutdown of v's home.
//
// That sync also serves as the final sync of the shutdown, which would keep the tasks down for two more seconds to
// record a fingerprint of the home. But a move that fails rules out a failover, so a copy whose syncs are failing has
// to get the final sync first.
func (e *evidence) canFinishMove(v *object.Volume, node string, d *rules.Shutdown) bool {
	c := rules.CopyOn(v, node)
	if !d.Lacks(v, c) {
		return true
	}
	keepsUp := hasCompleteCopy(v, node) && c.Standby() && c.Epoch == v.Epoch && c.Error == "" && !c.Shrinks
	return d.Stopped[v.ID] != 0 && keepsUp && e.maySyncTo(v, node)
}

// keepsLeaseForShutdown reports whether v keeps its lease although its standby could not take over now. A home that is
// shutting down accepts no new term, so ending the lease would rule out the failover. And the obstacle may be
// temporary: if the home was the leader, there has just been an election.
func (fp *failoverPlanner) keepsLeaseForShutdown(v *object.Volume) bool {
	return v.Lease.Held && fp.shutsDownCleanly(v)
}
