package volumes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"skep/appliance/wire/volumerpc"
	"skep/store/descent"
	"skep/store/object"
	rules "skep/store/volumes"
)

// A home without files is either new, or was emptied on purpose, or has lost its data. A database would
// start on it as if it were new. This file looks for a witness of the last case: some sign that the
// volume had files.

// emptied returns why no task is to start on a home without files, or nothing.
func (r *round) emptied(v *object.Volume, home *dir) string {
	newlyEmpty := home.Empty && home.Unconfirmed
	if !newlyEmpty || rules.OptionsOf(v).MayShrink {
		return ""
	}
	witness := r.fullCopy(v)
	// Only a standby copy outweighs a user's choice of this data.
	if justChosen := rules.Chosen(r.snap, v) && !home.Found; !justChosen {
		witness = cmp.Or(witness, r.fullFirstCopy(v), r.asideAncestor(v, home), r.formerFiles(v))
	}
	if witness == "" {
		return ""
	}
	return fmt.Sprintf("its directory on %s is empty, and %s", r.name(v.Home), witness)
}

// fullCopy names a standby copy that has files, or that may have some.
func (r *round) fullCopy(v *object.Volume) string {
	for _, c := range v.Copies {
		if c.Taken == 0 || c.Ahead {
			continue
		}
		d := r.dirOn(v, c.Node)
		answers := r.serves(c.Node) && !r.disks.surveys[c.Node].failed
		answerIsDue := func() bool { return answers || !r.heard(c.Node) }
		switch {
		case d == nil && answerIsDue():
			// The home is not confirmed until that node's inventory has arrived.
		case d == nil:
			return r.name(c.Node) + " cannot say whether its copy is"
		case !d.Empty:
			return "its copy on " + r.name(c.Node) + " is not"
		}
	}
	return ""
}

// fullFirstCopy names a first copy that has files. The record does not know of it until it has ended.
func (r *round) fullFirstCopy(v *object.Volume) string {
	for _, d := range r.dirs[v.ID] {
		c := rules.CopyOn(v, d.node)
		firstCopy := d.node != v.Home && d.Role == volumerpc.Copy && (c == nil || c.Taken == 0)
		if firstCopy && !d.Empty {
			return "its unfinished copy on " + r.name(d.node) + " is not"
		}
	}
	return ""
}

// asideAncestor names a node that has set files aside which the home once had. Unlike formerFiles it needs
// no measurement of the home, the last of which may be from before the volume's first write.
func (e *evidence) asideAncestor(v *object.Volume, home *dir) string {
	hadThem := func(aside descent.Lineage) bool {
		return descent.Covers(home.Lineage, aside) && descent.Choice(home.Lineage, aside) == 0
	}
	for _, node := range slices.Sorted(maps.Keys(e.disks.surveys)) {
		if e.up(node) && slices.ContainsFunc(e.disks.surveys[node].AsideLineages[v.ID], hadThem) {
			return "what " + e.name(node) + " has set aside is not"
		}
	}
	return ""
}

// formerFiles says why the files that a home had when it was last measured may still be somewhere.
func (r *round) formerFiles(v *object.Volume) string {
	if hadFiles := v.Files > 0 && v.Size > 0; !hadFiles {
		return ""
	}
	hasCopy := slices.ContainsFunc(v.Copies, func(c object.VolumeCopy) bool { return c.Taken != 0 })
	if rules.OptionsOf(v).Copies > 1 && !hasCopy {
		// The node of its copy may have been removed, and be about to join again.
		return "was not when it was last measured"
	}
	// A volume without copies has no other way back. That data is old, but it is more than none.
	for _, node := range slices.Sorted(maps.Keys(r.disks.surveys)) {
		if r.up(node) && slices.Contains(r.disks.surveys[node].Aside, v.Name) {
			return "what " + r.name(node) + " has set aside is not"
		}
	}
	return ""
}
