package volumes

import (
	"cmp"
	"slices"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/store/descent"
	"skep/store/object"
	rules "skep/store/volumes"
)

// A record can be wrong about where a volume's data is: the swarm may have been restored from a backup, or a machine
// may have got an older disk. This file corrects the record from the nodes' inventories.
//
// Three things in a record matter here. The epoch grows with each new home. Origin is set while a new home has not yet
// confirmed its epoch. A lineage, on the disks, is the history of a directory's writes; if a directory has none, only
// epochs can be compared.

// spareCopyLife is how long a spare copy is kept. That is a copy on a node which is not a standby, such as the data
// that a move leaves on the old home.
const spareCopyLife = 24 * time.Hour

// reconciler is the part of a pass that corrects the records from what is on the disks, and blocks homes whose data is
// in doubt.
type reconciler struct {
	*evidence
	*clock
	// unrecorded are the directories of volumes that the swarm has no record of.
	unrecorded []dir
	// recheck is [pass.recheck].
	recheck map[string]bool
}

// reconcile corrects a record from what is on the disks.
func (r *reconciler) reconcile(v *object.Volume) {
	r.findHome(v)
	r.listCopies(v)
	r.recordQuickSyncs(v)
	r.checkCopies(v)
	// A new volume has no directory yet. Its move would wait for one, and the directory would wait for a
	// user to decide on the earlier data, which the user cannot do during a move.
	movesNothing := v.Origin == object.OriginNew && v.Move != nil && v.Move.Restore == nil
	if movesNothing && r.earlierData(v) != "" {
		rules.Abandon(v, "a node has data of an earlier volume of this name; first run 'skep volume promote' to decide which data to use", r.now)
	}
	switch failure := rules.OnFailedDisk(r.snap, v.Home, v.Name); {
	case failure != "":
		// Running tasks continue. If a doubt already blocks the volume, it is kept, because the evidence for it may be
		// unavailable when the disk works again.
		if v.Doubt == "" || v.Error == "" {
			blockTasks(v, "", failure)
		}
	case rules.Unused(v):
		r.checkUnused(v)
	case rules.Opened(v) && r.disks.known(place{v.ID, v.Home}):
		r.checkHome(v)
	}
}

// findHome works out from the disks which node is the home. The record may be older than they are, after the swarm was
// restored, or may name a node that has since joined again under another ID.
func (r *reconciler) findHome(v *object.Volume) {
	_, member := r.snap.Nodes.Get(v.Rival)
	bothSeen := r.disks.known(place{v.ID, v.Rival}) && r.disks.known(place{v.ID, v.Home})
	rival := v.Rival
	if !member || bothSeen {
		v.Rival = "" // it is found again below, if it still is one
	}
	homeIsChanging := v.Origin != ""
	if homeIsChanging && rules.Chosen(r.snap, v) {
		return // a user has chosen, knowing what is on the disks, and that is being carried out
	}
	for _, d := range r.claims(v) {
		switch {
		case d.Epoch < v.Epoch:
			// It is a former home, or one that a better claim has just overtaken.
		case d.node == v.Home && d.Epoch > v.Epoch:
			adoptAsHome(v, &d) // the record is from before the home's last epoch
		case d.node != v.Home:
			r.resolveClaim(v, &d, d.node == rival)
		}
	}
}

// claims returns the directories that are or were a volume's home, the strongest claim first.
func (r *reconciler) claims(v *object.Volume) []dir {
	claims := slices.DeleteFunc(slices.Clone(r.dirs[v.ID]), func(d dir) bool { return d.Role != volumerpc.Home && d.Role != volumerpc.Closed })
	slices.SortStableFunc(claims, func(a, b dir) int { return cmp.Compare(b.Epoch, a.Epoch) })
	return claims
}

// resolveClaim decides between the record's home and d, a directory on another node that claims to be the home with at
// least the same epoch. If it cannot decide, it records that node as the rival, which stops the tasks until a user
// chooses. disputed is set if the node was the rival already.
//
// The cases go from the strongest evidence to the weakest: what the two disks prove, what a user has chosen, and what
// the epochs suggest. If the home's inventory is available and none of that decides, a user must. The last two cases
// are for a home without an inventory.
func (r *reconciler) resolveClaim(v *object.Volume, d *dir, disputed bool) {
	// home is nil if its node has not responded, or has no directory that is the home of this epoch.
	home := r.openHome(v)
	later := d.Epoch > v.Epoch
	newerHome := later && d.Role == volumerpc.Home
	claimAddsNothing := home != nil && r.compareWithHome(v, home, d) != ahead
	// A user's choice counts only until the swarm is restored, because the record may then be older than the disks.
	homeMayBeChosen := home == nil && later && rules.Chosen(r.snap, v)
	mayTakeOver := newerHome && !disputed
	switch {
	case v.Home == "":
		// The record is from before the volume's first use.
		adoptAsHome(v, d)
	case claimAddsNothing:
		// The home has all of that data, or a user has preferred it.
	case homeMayBeChosen:
		// A user may have preferred the home, whose disk cannot say so now. It is asked again.
	case mayTakeOver && supersedes(d, home):
		// It became the home after the record was saved. This does not apply to a conflict that has been reported already:
		// only a user resolves that.
		adoptAsHome(v, d)
	case home != nil:
		// Both may have writes that the other does not have. Neither is touched until a user has chosen.
		v.Rival = cmp.Or(v.Rival, d.node)
		v.Move = nil
	case v.Rival != "":
		// One of the two is away, and that decides nothing. Only the removal of the record's home ends
		// the dispute in favour of this node.
		if _, member := r.snap.Nodes.Get(v.Home); !member {
			adoptAsHome(v, d)
		}
	case r.gone(v.Home) || r.disks.known(place{v.ID, v.Home}):
		// An epoch has one home, so this is its disk, in a node with another ID. The epoch stays: if
		// it is only an image of that disk, the original is a rival when it returns.
		adoptAsHome(v, d)
	}
}

// supersedes reports whether a home of a later epoch may replace the record's without asking a user. home may be nil.
// It may not if tasks were let onto the record's home while the other node was down.
func supersedes(later, home *dir) bool {
	lacksLineage := home == nil || home.Lineage == "" || later.Lineage == ""
	if lacksLineage {
		return true // without both lineages, the epoch is all that is known
	}
	// No task can write to a home that is closed, or that the leader has not confirmed since its node started.
	takesNoWrites := home.Unconfirmed || home.Role == volumerpc.Closed
	untouched := descent.Covers(later.Lineage, home.Lineage)
	// A user who chose the later home's data gave up the writes that the record's home had then, but not later ones. If
	// that home has made a copy or a backup since, it has been in use again, perhaps for months.
	chosenAt := descent.Choice(later.Lineage, home.Lineage)
	givenUp := chosenAt != 0 && home.Sent <= chosenAt
	return takesNoWrites && (untouched || givenUp)
}

// adoptAsHome changes a record so that the directory d is its home.
func adoptAsHome(v *object.Volume, d *dir) {
	v.Home = d.node
	v.Epoch = d.Epoch
	v.Origin = ""
	v.Source = ""
	v.Rival = ""
	v.Lease = nil
	v.Stopped = 0
	rules.Trust(v) // errors and doubts were about the former home
	v.Move = nil
}

// checkCopies corrects the entries of copies, and removes those that are no longer needed.
func (r *reconciler) checkCopies(v *object.Volume) {
	var kept []object.VolumeCopy
	for _, c := range v.Copies {
		if _, exists := r.snap.Nodes.Get(c.Node); !exists {
			continue
		}
		// The entry of a node that has not responded stays as it is: it may be the only remaining sign that newer data
		// exists.
		if !r.disks.known(place{v.ID, c.Node}) || r.hasUnrecordedSync(v, &c) || r.checkCopy(v, &c) {
			kept = append(kept, c)
		}
	}
	v.Copies = kept
}

// checkCopy corrects an entry from the inventory of its node, and reports whether it stays.
func (r *reconciler) checkCopy(v *object.Volume, c *object.VolumeCopy) bool {
	d := r.dirOn(v, c.Node)
	switch {
	case d != nil && d.Role == volumerpc.Copy:
		c.Ahead = c.Ahead || r.givenUp(v, c, d)
		c.Epoch = d.Epoch
		c.Measured = c.Measured && c.Taken == d.Taken
		c.Taken = d.Taken
		c.Shrinks = d.Shrinks
		return true
	case d != nil && formerHome(c, d):
		return true
	case c.Taken != 0:
		// The entry describes a complete copy, and the node no longer has it.
		c.Epoch = 0
		c.Taken = 0
		c.Tried = 0
		c.Shrinks = false
	}
	// The directory is gone. Only a standby is made again.
	return c.Standby() && c.Node != v.Home
}

// givenUp reports whether a copy has writes that a user has chosen to give up.
func (r *reconciler) givenUp(v *object.Volume, c *object.VolumeCopy, d *dir) bool {
	if d.Lineage == "" {
		// A sync may have finished without being recorded, just before its source was lost.
		unrecorded := d.Taken > c.Taken && d.Epoch != v.Epoch
		if unrecorded && rules.Chosen(r.snap, v) {
			return true
		}
	}
	home := r.openHome(v)
	canCompare := home != nil && d.Whole()
	return canCompare && r.compareWithHome(v, home, d) == abandoned
}

// formerHome reports whether a directory is the home that a move has left with all of its data.
func formerHome(c *object.VolumeCopy, d *dir) bool {
	if c == nil || c.Taken == 0 {
		return false
	}
	return d.Role == volumerpc.Closed && d.Epoch == c.Epoch
}

// listCopies adds entries for complete copies that are missing from the record, so that they can be promoted.
func (r *reconciler) listCopies(v *object.Volume) {
	for _, d := range r.dirs[v.ID] {
		unlisted := d.Role == volumerpc.Copy && d.Whole() && rules.CopyOn(v, d.node) == nil
		becomesHome := d.node == v.Home && v.Origin != "" && v.Error == ""
		if !unlisted || becomesHome {
			continue
		}
		// Without a lineage, nothing says whether the home descends from a copy of another epoch.
		passedOver := d.Epoch > v.Epoch && rules.Chosen(r.snap, v)
		ofOtherEpoch := d.Epoch < v.Epoch || passedOver
		// Such a copy is marked as ahead, so it is set aside and never overwritten.
		unknownPast := d.Lineage == "" && d.node != v.Home && ofOtherEpoch
		v.Copies = append(v.Copies, object.VolumeCopy{Node: d.node, Epoch: d.Epoch, Taken: d.Taken, Until: r.now.Add(spareCopyLife).UnixNano(), Ahead: unknownPast})
	}
}
