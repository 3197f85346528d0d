package volumes

import (
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

// A home that shuts down or leaves the swarm hands its volumes over: their tasks stop, the volumes with automatic
// failover move to a standby, and the standbys of the others get a last sync. The leader does that, and the home waits
// for it. This file has what both must agree on.

const (
	// lastSyncTries is for how long a last sync may fail before the machine ends without it.
	lastSyncTries = 15 * time.Second
	// moveWait is how long after the last sync a machine waits for the move to begin, because an election may come first.
	// It waits as long again for the tasks to start after the move.
	moveWait = 15 * time.Second
)

// Shutdown is what a node says while its machine ends. It is sent between nodes.
type Shutdown struct {
	// PowersOff is always set. A leader of 1.2.0 moves no volume without it.
	PowersOff bool
	// Stopped has the node's homes by their volumes' IDs: since when nothing can write to each, by the node's clock in
	// Unix nanoseconds, or 0 while its tasks still run.
	Stopped map[string]int64
}

// Lacks reports whether a copy of v may lack some of its writes.
func (d *Shutdown) Lacks(v *object.Volume, c *object.VolumeCopy) bool {
	return c == nil || d.Stopped[v.ID] == 0 || c.Taken < d.Stopped[v.ID]
}

// HomeEndedCleanly reports whether the home of v has stopped its writers, and has then shut down or left the swarm.
func HomeEndedCleanly(s *store.Snapshot, v *object.Volume) bool {
	n, member := s.Nodes.Get(v.Home)
	return v.Stopped != 0 && member && object.NodeReasonOf(n.Status) == object.NodeLeft
}

// HasEveryWrite reports whether a copy of v, with an epoch and a snapshot time, is from the last sync of such a home.
func HasEveryWrite(s *store.Snapshot, v *object.Volume, epoch uint64, taken int64) bool {
	return HomeEndedCleanly(s, v) && epoch == v.Epoch && taken >= v.Stopped
}

// MovesBeforeShutdown reports whether v leaves a home that shuts down or is in maintenance. It does if it would fail
// over without waiting for that home. A move needs no lease.
func MovesBeforeShutdown(u *Usage, v *object.Volume) bool {
	p := u.Protection(v)
	return p.Failover && p.FailoverAfter == 0
}

// Pending returns the names of the volumes that a node has yet to hand over, and can.
func (d *Shutdown) Pending(s *store.Snapshot, node string, now time.Time) (names []string) {
	usage := NewUsage(s)
	for v := range s.Volumes.All() {
		isStillHere := v.Home == node && d.awaits(s, usage, v, now)
		if isStillHere || startsElsewhere(s, usage, v, node, now) {
			names = append(names, v.Name)
		}
	}
	return names
}

// startsElsewhere reports whether v has just moved away from a node, and its tasks do not run yet. They would start much
// later if the node went down now: it may be the leader, and a new home is not confirmed while the state of the former
// one is unknown.
func startsElsewhere(s *store.Snapshot, usage *Usage, v *object.Volume, node string, now time.Time) bool {
	former := CopyOn(v, node)
	justLeft := former != nil && former.Epoch+1 == v.Epoch && now.Sub(time.Unix(0, former.Tried)).Abs() < moveWait
	if !justLeft {
		return false
	}
	for _, user := range usage.Users(v) {
		for t := range s.Tasks.By(store.ByService, user.Service.ID) {
			isWanted := !object.Ended(t.DesiredState) && !object.Ended(t.Status.State)
			mounts := slices.ContainsFunc(UsesOf(s, t), func(u Use) bool { return u.Name == v.Name })
			if isWanted && mounts && t.Status.State != swarm.TaskStateRunning {
				return true
			}
		}
	}
	return v.Origin != ""
}

func (d *Shutdown) awaits(s *store.Snapshot, usage *Usage, v *object.Volume, now time.Time) bool {
	if v.Move != nil && Halted(v) {
		return true
	}
	if !d.covers(v) {
		return false
	}
	stopped := d.Stopped[v.ID]
	for _, c := range v.Copies {
		keepsFailing := stopped != 0 && c.Error != "" && c.Tried > stopped+int64(lastSyncTries)
		needsSync := takesLastSync(s, v, c) && d.Lacks(v, &c)
		if needsSync && !keepsFailing {
			return true
		}
	}
	// The leader has a last step to take for a group that can fail over. It may be this node, which must not end before.
	return slices.ContainsFunc(v.Copies, func(c object.VolumeCopy) bool {
		incomplete := slices.ContainsFunc(usage.Group(v), func(m *object.Volume) bool {
			return m.Home != "" && (!d.covers(m) || d.Lacks(m, CopyOn(m, c.Node)))
		})
		leased := v.Lease != nil && v.Lease.Held && v.Lease.Standby == c.Node
		mayMove := MovesBeforeShutdown(usage, v) && now.Sub(time.Unix(0, c.Tried)) < moveWait
		leaseLags := leased && v.Lease.Behind
		hasLastStep := mayMove || leaseLags
		return !incomplete && hasLastStep
	})
}

// covers reports whether a last sync of v can be sent.
func (d *Shutdown) covers(v *object.Volume) bool {
	_, listed := d.Stopped[v.ID]
	isHealthy := v.Error == "" && !v.Removing
	return listed && Opened(v) && isHealthy
}

// takesLastSync reports whether a shutdown waits for a copy. A first sync may take hours.
func takesLastSync(s *store.Snapshot, v *object.Volume, c object.VolumeCopy) bool {
	n, member := s.Nodes.Get(c.Node)
	// A node that has not reached a new leader yet is worth the wait.
	reachable := member && n.Status.State != swarm.NodeStateDown && object.NodeReasonOf(n.Status) != object.NodeAway
	isWholeStandby := c.Standby() && c.Taken != 0
	return reachable && isWholeStandby && OnFailedDisk(s, c.Node, v.Name) == ""
}

// HandsOver reports whether a node is the home of a volume whose standby would get a last sync.
func HandsOver(s *store.Snapshot, node string) bool {
	for v := range s.Volumes.All() {
		if v.Home == node && slices.ContainsFunc(v.Copies, func(c object.VolumeCopy) bool { return takesLastSync(s, v, c) }) {
			return true
		}
	}
	return false
}
