package volumes

import (
	"skep/appliance/wire/volumerpc"
	"skep/store/descent"
	"skep/store/object"
	rules "skep/store/volumes"
)

// Besides a volume's home, the directory that its tasks use, other nodes may have directories of it: copies, and former
// homes. Before one is overwritten or deleted, the leader must know whether it has writes that are missing on the home.
// Two things on the disks show that. The lineage is the history of a directory's data, including the points at which a
// user chose that data (package descent). The epoch counts the changes of home, and decides only if a lineage is
// missing.

// relation says how a directory on another node relates to a volume's home. It decides whether that directory may be
// replaced. DESIGN.md has the table.
type relation int

const (
	// covered means that the home has all of the directory's writes. It may be synced, or deleted.
	covered relation = iota
	// abandoned means that the directory may have writes that are missing on the home, but the volume continues with the
	// home anyway. It is set aside: renamed, and kept for the user.
	abandoned
	// ahead means that the directory has writes that are missing on the home, and nobody has agreed to lose them. It
	// stays as it is, and the volume waits for a user.
	ahead
)

// compareWithHome compares d, a complete directory on another node, with the directory of the home.
func (e *evidence) compareWithHome(v *object.Volume, home, d *dir) relation {
	if home.Lineage == "" || d.Lineage == "" {
		return e.compareByEpoch(v, home, d)
	}
	nothingToLose := d.Empty && d.Epoch <= home.Epoch
	if descent.Covers(home.Lineage, d.Lineage) || nothingToLose {
		if d.Role == volumerpc.Home {
			return abandoned // tasks may have written to it since its lineage last advanced
		}
		return covered
	}
	// The directory has writes that are missing on the home. It is given up only if a user has chosen the home since the
	// two diverged, and has not chosen the directory after that.
	homeChosenAt := descent.Choice(home.Lineage, d.Lineage)
	otherChosenAt := descent.Choice(d.Lineage, home.Lineage)
	// A lineage keeps only its latest branches. If the home is from a very old disk image, d may descend from the home's
	// choice and have dropped it since. That choice then says nothing against d.
	chosenLater := homeChosenAt > otherChosenAt && !descent.MayHaveForgotten(d.Lineage, home.Lineage)
	// Clocks may differ, but a promotion always has a higher epoch than the data that it has seen.
	chosenAbove := homeChosenAt != 0 && d.Epoch < home.Epoch
	if chosenLater || chosenAbove {
		return abandoned
	}
	return ahead
}

// compareByEpoch is compareWithHome for the case that one of the two directories has no lineage (see [descent.Lineage]).
func (e *evidence) compareByEpoch(v *object.Volume, home, d *dir) relation {
	claimsHome := d.Role == volumerpc.Home && d.Epoch == home.Epoch
	// d has a lineage and the home has none. Only this home can have given it to d, so the home's disk is from before it
	// did.
	homeForgot := d.Lineage != "" && d.Epoch == home.Epoch
	// The home stores in Sent the time of the latest snapshot that it has sent. A copy with a later time shows that the
	// home's disk has gone back in time.
	tracksSent := home.Lineage != "" && home.Role == volumerpc.Home
	isOwnCopy := d.Role == volumerpc.Copy && d.Epoch == home.Epoch
	neverSent := tracksSent && isOwnCopy && d.Taken > home.Sent
	switch contradicts := d.Epoch > home.Epoch || claimsHome; {
	case contradicts && rules.Chosen(e.snap, v):
		return abandoned
	case contradicts || homeForgot || neverSent:
		return ahead
	case d.Role == volumerpc.Home:
		return abandoned
	}
	return covered
}

// openHome returns the directory of a volume's home if it is as the record says, or nil.
func (e *evidence) openHome(v *object.Volume) *dir {
	d := e.dirOn(v, v.Home)
	if d == nil {
		return nil
	}
	if d.Role == volumerpc.Copy || d.Epoch != v.Epoch {
		return nil
	}
	return d
}

// confirmed reports whether the home is healthy, has a valid inventory, and has been compared with its copies. Only
// then may anything be copied from it, or be deleted because it has the data.
func (e *evidence) confirmed(v *object.Volume) bool {
	home := e.openHome(v)
	compared := home != nil && !home.Unconfirmed
	return e.healthy(v) && compared
}
