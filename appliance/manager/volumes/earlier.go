package volumes

import (
	"fmt"
	"maps"
	"slices"

	"skep/appliance/wire/volumerpc"
	"skep/store/descent"
	"skep/store/object"
	rules "skep/store/volumes"
)

// A stack that is deployed to a new or restored swarm creates its volumes again, under new IDs. The nodes may still
// have the data under the old ones. This file keeps such a volume from starting empty unnoticed: it searches the nodes'
// inventories for directories of the same name, and records a doubt that a user has to resolve.
//
// A directory's lineage is the history of its data (package descent). It shows whether the volume's home, the directory
// that its tasks use, has all writes of the old directory, or whether a user has chosen to continue without them.

// checkUnused blocks a new volume while a node has data of an earlier volume of its name.
func (r *reconciler) checkUnused(v *object.Volume) {
	if node := r.earlierData(v); node != "" {
		v.Error = fmt.Sprintf("%s has data of an earlier volume of this name; to use that data, run 'skep volume promote %s'", r.name(node), v.Name)
		v.Doubt = object.DoubtEarlier
		v.EarlierOn = node
		return
	}
	// If the volume has a home, the error may come from a failed activation, so the activation clears it.
	if v.Home == "" && r.mayCreate(v) {
		rules.Trust(v)
	}
}

// earlierData returns a node that has files under the name of the new volume v. It returns "" if there is
// none, or if a user has declined those files.
func (r *reconciler) earlierData(v *object.Volume) string {
	if rules.Chosen(r.snap, v) {
		return ""
	}
	// Unreliable inventories count, too: a disk that has become read-only still has the data.
	all := maps.Clone(r.disks.unreliable)
	maps.Copy(all, r.disks.inventories)
	for _, node := range slices.Sorted(maps.Keys(all)) {
		s := all[node]
		earlier := func(h volumerpc.Held) bool {
			isOwnHome := h.ID == v.ID && node == v.Home
			return hasDataOfName(v, &h) && !isOwnHome
		}
		if slices.ContainsFunc(s.Held, earlier) || slices.Contains(s.Aside, v.Name) {
			return node
		}
	}
	return ""
}

// lateData reports whether data of an earlier volume of v's name has turned up after v was first used.
func (r *reconciler) lateData(v *object.Volume) bool {
	return slices.ContainsFunc(r.unrecorded, func(d dir) bool { return r.startedWithout(v, &d) })
}

// startedWithout reports whether v was started without the data in d, although no user has declined that data. d
// belongs to no record. This happens if its node was down or had not joined when v was created. Such a directory
// stays in place until a user chooses between the two.
func (r *reconciler) startedWithout(v *object.Volume, d *dir) bool {
	if !hasDataOfName(v, &d.Held) || rules.Unused(v) {
		return false
	}
	home := r.openHome(v)
	chosen := rules.Chosen(r.snap, v)
	switch {
	case home != nil && descent.Misses(home.Lineage, d.Lineage):
		// d continues the home's data. Even a recorded choice does not count, since the record may have been
		// restored from before those writes.
		return true
	case home == nil:
		// The two cannot be compared now, so d stays. The exception is data that a user has chosen and that
		// is still arriving, because it may need the place that d occupies.
		arriving := v.Origin != "" || v.Move != nil
		return !chosen || !arriving
	case chosen:
		return false // a user has chosen the volume's present data
	}
	homeHasItAll := descent.Covers(home.Lineage, d.Lineage)
	declined := descent.Choice(home.Lineage, d.Lineage) != 0
	return !homeHasItAll && !declined
}

// hasDataOfName reports whether d has data under v's name: it is complete, has files, and is not a restore in progress.
func hasDataOfName(v *object.Volume, d *volumerpc.Held) bool {
	hasFiles := d.Whole() && !d.Empty
	return d.Name == v.Name && hasFiles && d.Role != volumerpc.Unpacked
}

// continuedUnderOtherID returns a node whose directory continues the data of v's home under another volume ID, or ""
// if there is none.
func (r *reconciler) continuedUnderOtherID(v *object.Volume, home *dir) (node string) {
	for _, d := range r.unrecorded {
		if hasDataOfName(v, &d.Held) && descent.Misses(home.Lineage, d.Lineage) {
			node = max(node, d.node) // max makes every pass name the same node
		}
	}
	return node
}

// mayCreate reports whether a new volume may get an empty directory.
func (r *reconciler) mayCreate(v *object.Volume) bool {
	// Missing evidence does not end a doubt while the node with the earlier data may be absent.
	stillInDoubt := v.Doubt == object.DoubtEarlier && !r.canRuleOutEarlierData(v)
	for n := range r.snap.Nodes.All() {
		if r.disks.needsUnreliableInventory(n) {
			return false // this node's disk has failed, and it has not yet listed what it can still read
		}
	}
	return !stillInDoubt && r.earlierData(v) == "" && r.doneWaitingForAll()
}

// canRuleOutEarlierData reports whether the inventories are enough to show that the earlier data, which blocks v, is
// gone. Removing the node with that data does not show it: the node may join again.
func (r *reconciler) canRuleOutEarlierData(v *object.Volume) bool {
	for n := range r.snap.Nodes.All() {
		if !r.up(n.ID) {
			return false // it may be the one that has the data
		}
	}
	_, member := r.snap.Nodes.Get(v.EarlierOn)
	return member
}
