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
// written to each volume. Each standby, a node with a copy, then gets a final sync of the data, and a volume with
// automatic failover moves there. The node delays its shutdown for the volumes that [rules.Shutdown.Pending] returns.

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

// finalSyncDue reports whether the tasks of a volume in batch have stopped for a shutdown, and the node's copy is from
// before that.
func (e *evidence) finalSyncDue(batch []*object.Volume, node string) bool {
	return slices.ContainsFunc(batch, func(v *object.Volume) bool {
		d := e.shutdownOf(v.Home)
		writersStopped := d != nil && d.Stopped[v.ID] != 0
		return writersStopped && d.Lacks(v, rules.CopyOn(v, node))
	})
}

// handOver moves a group from a home that shuts down to its standby, once that has every write. Unlike a failover, a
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
		caughtUp := movable && !d.Lacks(v, rules.CopyOn(v, standby))
		return !caughtUp || !fp.confirmed(v)
	}
	// If all machines shut down at once, the tasks could not start on the standby either.
	if fp.shutdownOf(standby) != nil || slices.ContainsFunc(group, stays) {
		return
	}
	id := fmt.Sprintf("%s-%d", group[0].ID, fp.snap.Index)
	fp.mover.begin(group, object.VolumeMove{ID: id, To: standby, Phase: object.MoveStopping, Started: fp.now.UnixNano()})
}

// keepsLeaseForShutdown reports whether v keeps its lease although its standby could not take over now. A home that is
// shutting down accepts no new term, so ending the lease would rule out the failover. And the obstacle may be
// temporary: if the home was the leader, there has just been an election.
func (fp *failoverPlanner) keepsLeaseForShutdown(v *object.Volume) bool {
	return v.Lease.Held && fp.shutsDownCleanly(v)
}
