package volumes

import (
	"fmt"
	"slices"
	"time"

	"skep/store/homes"
	"skep/store/object"
	rules "skep/store/volumes"
)

// A home whose machine ends in order begins maintenance, which stops its tasks, and says in its inventory since when
// nothing writes. Each standby then gets a last round. The home waits for what [rules.Shutdown.Pending] names.

// lastRoundPause takes the place of max_pause in a last round, which has no task to freeze.
const lastRoundPause = time.Hour

// restarting reports whether a node is in maintenance.
func (e *evidence) restarting(node string) bool {
	n, ok := e.snap.Nodes.Get(node)
	return ok && homes.Restarting(n)
}

// shutdownOf returns what a node says of the end of its machine, or nil.
func (e *evidence) shutdownOf(node string) *rules.Shutdown { return e.disks.surveys[node].Shutdown }

// lastRoundDue reports whether the writers of any of some volumes have stopped for a shutdown, and a node's copy is older.
func (e *evidence) lastRoundDue(batch []*object.Volume, node string) bool {
	return slices.ContainsFunc(batch, func(v *object.Volume) bool {
		d := e.shutdownOf(v.Home)
		writersStopped := d != nil && d.Stopped[v.ID] != 0
		return writersStopped && d.Lacks(v, rules.CopyOn(v, node))
	})
}

// handOver moves a group from a home that powers off to its standby, once that has every write. Unlike a failover, a
// move waits for no lease, and leaves a copy on the old home instead of data that is set aside.
func (g *guardian) handOver(group []*object.Volume, standby string) {
	d := g.shutdownOf(group[0].Home)
	stays := func(v *object.Volume) bool {
		movable := v.Move == nil && d.Moves(g.usage, v)
		caughtUp := movable && !d.Lacks(v, rules.CopyOn(v, standby))
		return !caughtUp || !g.confirmed(v)
	}
	if d == nil || slices.ContainsFunc(group, stays) {
		return
	}
	id := fmt.Sprintf("%s-%d", group[0].ID, g.snap.Index)
	g.mover.begin(group, object.VolumeMove{ID: id, To: standby, Phase: object.MoveStopping, Started: g.now.UnixNano()})
}

// lastTerm reports whether the lease of v is kept although its standby could not take over now. A home that shuts
// down takes no new term, and the obstacle may pass: if the home has led the swarm, there has just been an election.
func (g *guardian) lastTerm(v *object.Volume) bool {
	return v.Lease.Held && g.endsInOrder(v)
}
