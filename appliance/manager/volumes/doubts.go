package volumes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/store/descent"
	"skep/store/object"
	rules "skep/store/volumes"
)

// A node's disk can go back in time, as when a virtual machine is restored from a snapshot, or it can lose its files.
// If that happens to a volume's home node, new tasks would write on top of the old data and make the loss permanent.
// This file looks for signs of that in the nodes' inventories (their lists of directories). It records what it finds as
// a doubt (Volume.Doubt), which blocks new tasks until the cause is gone or a user has chosen the data.
//
// The home's own disk has two things to compare. Its lineage is the history of the data, and shows whether another
// directory has writes that are missing on the home (package descent). Sent is the time of the latest snapshot that the
// home gave to a copy or a backup. A home is Unconfirmed, and starts no task, until the leader has made these checks.

// inventoryWait is how long a task waits for the inventory of a node that is neither up nor down, or that does not
// respond. Such a node may stay so for weeks.
const inventoryWait = 30 * time.Second

// checkHome compares the home's directory with all other evidence, and sets or clears the doubt in v.
func (r *reconciler) checkHome(v *object.Volume) {
	d := r.dirOn(v, v.Home)
	if d == nil {
		blockTasks(v, "", "its directory is missing on "+r.name(v.Home))
		return
	}
	if why := r.whyHomeIsStale(v, d); why != "" {
		blockTasks(v, object.DoubtBehind, why)
		return
	}
	if why := r.whyEmptyHomeIsSuspect(v, d); why != "" {
		blockTasks(v, object.DoubtEmptied, why)
		return
	}
	if why := r.whyOlderThanBackup(v, d); why != "" {
		blockTasks(v, object.DoubtBackup, why)
		return
	}
	unseen := func(c object.VolumeCopy) bool { return rules.Usable(c) && !r.disks.known(place{v.ID, c.Node}) }
	if v.Doubt == object.DoubtBehind && slices.ContainsFunc(v.Copies, unseen) {
		return // the node with the newer data may only have gone down again
	}
	rules.Trust(v)
	if r.lateData(v) {
		v.Doubt = object.DoubtEarlier // without an error: the volume has data of its own by now
	}
	// The former size is evidence that an empty home has lost files. It is kept, because a node that has not responded
	// yet may still have them.
	if d.Size >= 0 && !r.isUnexpectedlyEmpty(v, d) {
		v.Size = d.Size
		v.Files = d.Files
	}
}

// blockTasks keeps new tasks off a volume until its disks change, or a user has chosen its data.
func blockTasks(v *object.Volume, doubt object.VolumeDoubt, why string) {
	v.Doubt = doubt
	v.Error = why
}

// whyHomeIsStale returns why the directory on a volume's home node is not the volume's newest data, or "".
func (r *reconciler) whyHomeIsStale(v *object.Volume, home *dir) string {
	name := r.name(v.Home)
	switch {
	case home.Role == volumerpc.Copy:
		return name + " is its home node but has only a standby copy: the node's disk or the swarm's state may have been restored from an older backup"
	case home.Epoch != v.Epoch:
		return fmt.Sprintf("its data on %s is at epoch %d, but the swarm expects epoch %d: the node's disk or the swarm's state may have been restored from an older backup", name, home.Epoch, v.Epoch)
	case home.Role == volumerpc.Closed && !rules.Halted(v):
		return "it was closed on " + name + " for a move that the swarm has no record of"
	}
	if node := cmp.Or(r.nodeAhead(v, home), r.continuedUnderOtherID(v, home)); node != "" {
		return fmt.Sprintf("%s has data that is missing on %s, so %[2]s may have come back with an older disk", r.name(node), name)
	}
	return ""
}

// nodeAhead returns a node that has writes which are missing on the home, or "". It looks at the other directories of
// the volume, then at data that was set aside (renamed and kept for the user), and last at the record.
func (r *reconciler) nodeAhead(v *object.Volume, home *dir) string {
	for _, d := range r.dirs[v.ID] {
		c := rules.CopyOn(v, d.node)
		givenUp := c != nil && c.Ahead
		irrelevant := d.node == v.Home || d.Role == volumerpc.Unpacked || givenUp
		counts := !irrelevant && d.Whole()
		if !counts || r.compareWithHome(v, home, &d) != ahead {
			continue
		}
		// This can be a false alarm: a sync that a former leader started may have finished after the home's inventory was
		// taken. That is impossible if the home was polled later than the copy, or cannot send syncs. Otherwise the home is
		// polled again before the volume is blocked.
		sendsNothing := v.Error != "" || home.Unconfirmed
		if sendsNothing || r.disks.polledAfter(v.Home, d.node) {
			return d.node
		}
		r.recheck[v.Home] = true
	}
	// Data was set aside because a later home had all of it, or was chosen. If the home's disk is now from
	// before that, the data that was set aside is the newer one.
	missed := func(aside descent.Lineage) bool { return descent.Misses(home.Lineage, aside) }
	for _, node := range slices.Sorted(maps.Keys(r.disks.inventories)) {
		s := r.disks.inventories[node]
		if r.up(node) && slices.ContainsFunc(slices.Concat(s.AsideLineages[v.ID], s.AsidesByName[v.Name]), missed) {
			return node
		}
	}
	// If a node cannot be asked, the record still has the epoch and the time of its copy.
	for _, c := range v.Copies {
		if !rules.Usable(c) || r.disks.known(place{v.ID, c.Node}) {
			continue
		}
		// A home stores the time of each snapshot before it sends it. If the copy is later than that time, the home's disk
		// is from before the copy was made.
		tracksSent := home.Unconfirmed && home.Lineage != ""
		neverSent := tracksSent && c.Epoch == v.Epoch && c.Taken > home.Sent
		if c.Epoch > v.Epoch || neverSent {
			return c.Node
		}
	}
	return ""
}

// whyOlderThanBackup returns why the home is missing data that its last backup has, or "". For a volume without copies,
// the backup is the only way to notice that the disk has gone back in time.
func (r *reconciler) whyOlderThanBackup(v *object.Volume, home *dir) string {
	last := v.Backup.Last
	name := r.name(v.Home)
	if last == nil || !home.Unconfirmed {
		return "" // there is no backup, or the home has been confirmed already
	}
	// The times can be compared only if this node made the backup, and has a lineage and therefore keeps Sent. A backup
	// from the future was timed by a clock that has been corrected since.
	sameClock := last.Node == name && home.Lineage != "" && last.Taken <= r.now.UnixNano()
	if sameClock && last.Taken > home.Sent {
		return fmt.Sprintf("its last backup has data that is missing on %s, so %[1]s may have come back with an older disk", name)
	}
	chosenSince := rules.Chosen(r.snap, v) && (!sameClock || home.Sent > last.Taken)
	emptied := home.Empty && last.Size > 0
	intended := chosenSince || home.LeftEmpty || rules.OptionsOf(v).MayShrink
	if emptied && !intended {
		return fmt.Sprintf("its directory on %s is empty, and its last backup is not", name)
	}
	return ""
}

// readyToConfirm reports whether the leader has enough current inventories to confirm a home.
func (r *reconciler) readyToConfirm(v *object.Volume, home *dir) bool {
	for _, node := range nodesOf(v) {
		answers := r.serves(node) && !r.disks.inventories[node].failed
		stale := answers && !r.disks.known(place{v.ID, node})
		if !r.doneWaitingFor(node, r.clock) || stale {
			return false
		}
	}
	// Found means that the node has restarted. The record may then be from the past, too, and not name the node with the
	// newest data. So for such a home, and for an empty one, all nodes of the swarm count.
	suspect := home.Found || home.Empty
	return !suspect || r.doneWaitingForAll()
}

// confirmation returns the request that confirms a home. If the home is empty for no known reason, the request makes it
// start a new lineage. The empty directory then can never overwrite a copy with files that turns up later.
func (r *reconciler) confirmation(v *object.Volume, home *dir) volumerpc.Seen {
	return volumerpc.Seen{Lineage: home.Lineage, Empty: home.Empty, Anew: r.isUnexpectedlyEmpty(v, home)}
}

func (r *reconciler) doneWaitingForAll() bool {
	for n := range r.snap.Nodes.All() {
		if !r.doneWaitingFor(n.ID, r.clock) {
			return false
		}
	}
	return true
}

// doneWaitingFor reports whether the leader can stop waiting for a node's inventory: it has arrived, the node cannot
// send one, or inventoryWait has passed.
func (e *evidence) doneWaitingFor(node string, c *clock) bool {
	n, _ := e.snap.Nodes.Get(node)
	s, asked := e.disks.inventories[node]
	switch {
	case e.gone(node):
		return true
	case !e.up(node):
		// A node that has just joined has no description yet, so its version says nothing.
		return c.elapsed(max(n.StateSince, n.CreatedAt.UnixNano(), e.disks.began.UnixNano()), inventoryWait)
	case !serves(n):
		return true // its version does not support swarm volumes, or its disk has failed
	case asked && s.failed:
		return c.elapsed(s.failing.UnixNano(), inventoryWait)
	}
	return asked
}
