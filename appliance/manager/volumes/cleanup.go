package volumes

import (
	"slices"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/store/object"
	rules "skep/store/volumes"
)

// Moves, restores and failures leave directories of a volume on nodes that no longer need them. This file decides what
// becomes of each. It is dropped (deleted) only if it is incomplete, if a user has removed the volume, or if the home,
// the directory that the tasks use, has its data. Otherwise it stays, or is set aside: renamed to a local volume, which
// only a user removes.
//
// A directory has one of four roles. It is a Home, a home that was Closed to tasks for the last transfer of a move, a
// Copy, or an Unpacked backup. It is complete (Whole) unless a transfer into it was interrupted. The leader knows the
// directories from the nodes' inventories, and v.Copies is only what the swarm's record remembers of them.

// cleanupAction returns what to do with the directory d of the volume v, or "" to leave it as it is. v is nil if the
// swarm has no record of the volume.
func (p *pass) cleanupAction(v *object.Volume, d *dir) action {
	dispensable := d.Role == volumerpc.Unpacked || !d.Whole()
	switch {
	case v == nil && dispensable:
		return drop // it is an unpacked backup, which the backup target still has, or an incomplete copy
	case v == nil && slices.ContainsFunc(p.drafts, func(o *object.Volume) bool { return p.reconciler.startedWithout(o, d) }):
		return "" // a volume of its name was started without it, and a user has to choose between their data
	case v == nil:
		return setAside // it is of a former swarm, or of a volume that was removed without this node
	case v.Removing && !p.inUse(v):
		return drop // a user has asked for it
	case v.Removing || !p.polled(v):
		return "" // a task still has it, or not all of its nodes have said what they have
	case d.Role == volumerpc.Unpacked:
		restoring := v.Move != nil && v.Move.Restore != nil && v.Move.To == d.node
		becomesHome := v.Origin == object.OriginBackup && v.Home == d.node
		if restoring || becomesHome {
			return ""
		}
		return drop // its restore was given up
	case d.node == v.Home && p.formerDir(v) != nil:
		// A user has chosen to start the volume empty on this node, and d is its earlier data there.
		// That is kept, unless it is only half of a copy.
		if !d.Whole() {
			return drop
		}
		if p.inUse(v) {
			return ""
		}
		return setAside
	case d.node == v.Home:
		unusedMirror := d.Mirrored && !needsMirror(v)
		if unusedMirror && p.confirmed(v) {
			// No backup or copy reads the mirror any more, and the home has all of its data.
			return dropMirror
		}
		return ""
	}
	return p.cleanupActionElsewhere(v, d, rules.CopyOn(v, d.node))
}

// cleanupActionElsewhere is cleanupAction for a directory that is not on the home node. c is the record's entry for
// that node, or nil.
func (p *pass) cleanupActionElsewhere(v *object.Volume, d *dir, c *object.VolumeCopy) action {
	isTarget := v.Move != nil && v.Move.To == d.node
	isStandby := c != nil && c.Standby()
	inService := isTarget || isStandby
	// Two sources can say that the volume has continued without this directory's last writes. One is the record, which a
	// promotion marks with Ahead. The other is the relation abandoned, which comes from comparing the two disks. Despite
	// its name, the relation ahead is different: the disks show such writes, but nobody has decided to give them up.
	givenUp := c != nil && c.Ahead
	isOrWasHome := d.Role != volumerpc.Copy // cleanupAction has dealt with unpacked backups
	switch {
	case !d.Whole() && d.Shrinks:
		return setAside // the home has lost most of its files, so this interrupted copy may be all that is left of some
	case !d.Whole() && inService:
		return "" // the next transfer finishes it
	case !d.Whole():
		return drop // it is an inconsistent mix of old and new files, and no transfer will finish it
	case !p.confirmed(v):
		return "" // until the home is known to work, any complete directory may be the only good data
	}
	home := p.openHome(v)
	isSpare := !inService && c != nil
	switch relation := p.compareWithHome(v, home, d); {
	case relation == abandoned || givenUp:
		return setAside // a user has continued without its writes, and may still want them
	case relation == ahead:
		return "" // it has writes that are missing on the home, and nobody has given them up: checkHome stops the volume
	case isOrWasHome && !formerHome(c, d):
		return setAside // tasks have written to it, and the record does not show that a move sent all its data
	case isSpare && p.expired(c):
		// It is a spare copy whose writes the home has, and its time is up or its disk is full.
		return expiredCopyAction(v, home, d)
	case formerHome(c, d):
		return demote // as a copy it can be brought up to date, and cannot be mounted
	}
	return ""
}

// expired reports whether a copy that is not a standby has been kept long enough, or its node needs the space.
func (p *pass) expired(c *object.VolumeCopy) bool {
	return p.disks.inventories[c.Node].Full || p.reached(time.Unix(0, c.Until))
}

// expiredCopyAction decides whether an expired copy is deleted or set aside. The home has all of its writes, but one of
// those may have deleted most of the files.
func expiredCopyAction(v *object.Volume, home, d *dir) action {
	if rules.OptionsOf(v).MayShrink || d.Empty {
		return drop // the user allows the loss of files, or there are none to lose
	}
	if d.Lineage == "" {
		// A copy without a lineage has no count of its files either. Nothing points to a loss, so it expires as usual.
		return drop
	}
	kept := home.Files // the leader knows no names of files, so it assumes that each file of the home is one of the copy's
	switch {
	case home.Files < 0 || d.Files < 0:
		return "" // the next inventory has the numbers
	case home.Empty || rules.LosesMost(d.Files, home.Files, kept):
		return setAside // the deletion may have been a mistake
	}
	return drop
}

// needsMirror reports whether copies, backups or a move need snapshots of a volume. They read those from its mirror,
// a second directory on the home's disk.
func needsMirror(v *object.Volume) bool {
	o := rules.OptionsOf(v)
	backsUpFiles := o.Backup != "" && o.Dump == ""
	copied := o.Copies > 1 || len(standbyNodes([]*object.Volume{v})) > 0
	return copied || backsUpFiles || v.Move != nil
}
