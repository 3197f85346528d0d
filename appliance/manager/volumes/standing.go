package volumes

import (
	"skep/appliance/wire/volumerpc"
	"skep/store"
	"skep/store/descent"
	"skep/store/object"
	rules "skep/store/volumes"
)

// standing is the relation of a directory on another node to a volume's home. It decides whether that
// directory may be replaced. DESIGN.md has the table.
type standing int

const (
	// covered data has nothing that the home lacks. It may be brought up to date, or deleted.
	covered standing = iota
	// abandoned data may have writes that the home lacks, but the volume goes on with the home all the
	// same. It is set aside.
	abandoned
	// ahead data has writes that the home lacks, and nobody has agreed to lose them. It stays as it
	// is, and the volume waits for a user.
	ahead
)

// standingOf compares a whole directory with the directory of the home.
func (e *evidence) standingOf(v *object.Volume, home, d *dir) standing {
	if home.Lineage == "" || d.Lineage == "" {
		return e.standingByEpoch(v, home, d)
	}
	nothingToLose := d.Empty && d.Epoch <= home.Epoch
	if descent.Covers(home.Lineage, d.Lineage) || nothingToLose {
		if d.Role == volumerpc.Home {
			return abandoned // tasks may have written to it since its last step
		}
		return covered
	}
	// The directory has writes that the home lacks. It is given up only if a user has chosen the home
	// since the two parted, and has not chosen the other later.
	ours := descent.Choice(home.Lineage, d.Lineage)
	theirs := descent.Choice(d.Lineage, home.Lineage)
	// A home from a very old image may have a choice that the directory shares, and no longer remembers.
	chosenLater := ours > theirs && !descent.MayHaveForgotten(d.Lineage, home.Lineage)
	// Clocks may differ, but a promotion always has a higher epoch than the data that it has seen.
	chosenAbove := ours != 0 && d.Epoch < home.Epoch
	if chosenLater || chosenAbove {
		return abandoned
	}
	return ahead
}

// standingByEpoch is standingOf if an earlier version has written one of the two directories.
func (e *evidence) standingByEpoch(v *object.Volume, home, d *dir) standing {
	claimsHome := d.Role == volumerpc.Home && d.Epoch == home.Epoch
	// Only this home can have given the copy a lineage, so its disk is from before it did.
	homeForgot := d.Lineage != "" && d.Epoch == home.Epoch && keepsLineage(e.snap, home.node)
	// A copy on an earlier version has only its instant, which this home must have handed out.
	keepsNotes := home.Lineage != "" && home.Role == volumerpc.Home
	isOwnCopy := d.Role == volumerpc.Copy && d.Epoch == home.Epoch
	neverSent := keepsNotes && isOwnCopy && d.Taken > home.Sent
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

// confirmed reports whether the home is healthy, has just been seen, and has been compared with its
// copies. Only then may anything be copied from it, or be given up in its favour.
func (e *evidence) confirmed(v *object.Volume) bool {
	home := e.openHome(v)
	return e.healthy(v) && home != nil && !home.Unconfirmed
}

// keepsLineage reports whether a node runs a version whose directories have lineages.
func keepsLineage(s *store.Snapshot, node string) bool {
	n, ok := s.Nodes.Get(node)
	return ok && object.FormatOf(&n.Description) >= rules.LineageFormat
}
