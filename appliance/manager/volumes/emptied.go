package volumes

import (
	"fmt"
	"slices"

	"skep/appliance/wire/volumerpc"
	"skep/store/descent"
	"skep/store/object"
	rules "skep/store/volumes"
)

// A volume's home, the directory that its tasks use, can be empty for three reasons: it is new, its tasks have
// deleted their files, or it has lost its data. In the last case a database would initialise itself again, and hide
// the loss. So if nothing explains why a home is empty, its tasks wait as long as another node has, or may have,
// files of the volume: in a copy, or in a directory that was set aside (renamed and kept for the user).

// whyEmptyHomeIsSuspect returns the reason why tasks must not start on an empty home, or "" if they may.
func (r *reconciler) whyEmptyHomeIsSuspect(v *object.Volume, home *dir) string {
	if !r.isUnexpectedlyEmpty(v, home) {
		return ""
	}
	for n := range r.snap.Nodes.All() {
		if n.ID != v.Home && r.hasCopyWithFiles(v, n.ID) {
			return fmt.Sprintf("its directory on %s is empty, and its copy on %s is not", r.name(v.Home), r.name(n.ID))
		}
		if r.hasSetFilesAside(v, home, n.ID) {
			return fmt.Sprintf("its directory on %s is empty, but %s has kept older data of the volume", r.name(v.Home), r.name(n.ID))
		}
	}
	// The volume should have a copy, and had data when it was last measured. The node with the copy may
	// have been removed from the swarm, and may join again with the files.
	copyIsMissing := rules.OptionsOf(v).Copies > 1 && !slices.ContainsFunc(v.Copies, rules.Usable)
	if copyIsMissing && v.Size > 0 {
		return fmt.Sprintf("its directory on %s is empty, but had data when it was last measured", r.name(v.Home))
	}
	return ""
}

// isUnexpectedlyEmpty reports whether a home is empty although neither its tasks nor a user have emptied it.
func (r *reconciler) isUnexpectedlyEmpty(v *object.Volume, home *dir) bool {
	// A user may choose empty data. That explanation does not hold if the node has restarted since (Found), or if a
	// usable copy has files: such a copy is of the chosen data, so that data was not empty.
	usableWithFiles := func(c object.VolumeCopy) bool { return rules.Usable(c) && r.hasCopyWithFiles(v, c.Node) }
	justChosen := rules.Chosen(r.snap, v) && !home.Found
	chosenEmpty := justChosen && !slices.ContainsFunc(v.Copies, usableWithFiles)

	explained := home.LeftEmpty || chosenEmpty || rules.OptionsOf(v).MayShrink
	return home.Empty && home.Unconfirmed && !explained
}

// hasCopyWithFiles reports whether a node has a copy of v that is not empty. If the node cannot be asked,
// a complete copy in the record is assumed to have files.
func (r *reconciler) hasCopyWithFiles(v *object.Volume, node string) bool {
	recorded := rules.CopyOn(v, node)
	if recorded != nil && recorded.Ahead {
		return false // a user has chosen to continue without this copy
	}
	if d := r.dirOn(v, node); d != nil {
		return d.Role == volumerpc.Copy && !d.Empty
	}
	// The record counts only once the leader has stopped waiting for the node's inventory. Until then the
	// home is not confirmed anyway.
	complete := recorded != nil && recorded.Taken != 0
	answers := r.serves(node) && !r.disks.inventories[node].failed
	return complete && !answers && r.doneWaitingFor(node, r.clock)
}

// hasSetFilesAside reports whether a node that is up has set aside files that the home once had.
func (r *reconciler) hasSetFilesAside(v *object.Volume, home *dir, node string) bool {
	if !r.up(node) {
		return false
	}
	inventory := r.disks.inventories[node]
	// The volume had data when it was last measured, and the node has set files aside under its name.
	matchesByName := v.Size > 0 && slices.Contains(inventory.Aside, v.Name)
	// The home descends from the data that was set aside, and no user has chosen other data since.
	matchesByLineage := slices.ContainsFunc(inventory.AsideLineages[v.ID], func(aside descent.Lineage) bool {
		return descent.Covers(home.Lineage, aside) && descent.Choice(home.Lineage, aside) == 0
	})
	return matchesByName || matchesByLineage
}
