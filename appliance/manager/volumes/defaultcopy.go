package volumes

import (
	"slices"

	"skep/store/object"
	rules "skep/store/volumes"
)

// A new volume gets a standby copy although no option asks for one. Its user has not planned for the cost, so the copy
// must not get in the way:
//
//   - It is made only once the volume has data. Many volumes never get any (vacant.go).
//   - It is made only if half of the standby's disk stays free, and half of the home's with a mirror of the files that
//     have changed within a day.
//   - It is given up when less than a quarter of either disk is free. The gap keeps a copy from coming and going.
//   - Its syncs freeze the tasks only briefly ([rules.Usage.SyncPause]).

// noteFirstData records when a new volume is first seen with data.
func (mv *mover) noteFirstData(v *object.Volume) {
	if !v.Defaults.New || v.Defaults.DataSince != 0 || !mv.confirmed(v) {
		return
	}
	home := mv.openHome(v)
	// A deploy uploads the files before it creates or updates the services that carry them.
	onlyUploaded := rules.Unfilled(v) || home.Uploaded != "" && !home.Reowned || mv.isInRelease(v, home)
	isMeasured := home.Size >= 0 // the size decides whether a copy fits
	if !home.Vacant && !onlyUploaded && isMeasured {
		v.Defaults.DataSince = mv.now.UnixNano()
	}
}

// fitsDefaultCopy reports whether a node and the home both have the space for a default copy of a group.
func (e *evidence) fitsDefaultCopy(group []*object.Volume, node string) bool {
	var copies, mirrors int64
	for _, v := range group {
		if !hasCompleteCopy(v, node) {
			copies += v.Size
		}
		mirrors += e.mirrorSize(v)
	}
	// The inventories do not show the copies that other groups are about to get.
	for _, v := range e.drafts {
		if slices.Contains(group, v) {
			continue
		}
		if c := rules.CopyOn(v, node); c != nil && c.Standby() && c.Taken == 0 {
			copies += v.Size
		}
		if v.Home == group[0].Home && len(standbyNodes([]*object.Volume{v})) > 0 {
			mirrors += e.mirrorSize(v)
		}
	}
	return e.disks.keepsHalfFree(node, copies) && e.disks.keepsHalfFree(group[0].Home, mirrors)
}

// mirrorSize returns the most space that the first sync of v takes on its home.
func (e *evidence) mirrorSize(v *object.Volume) int64 {
	switch home := e.openHome(v); {
	case home == nil:
		return v.Size
	case home.Mirrored:
		return 0
	default:
		return max(v.Size-home.Idle, 0)
	}
}

// keepsHalfFree reports whether half of a node's disk is known to stay free with more bytes on it.
func (d *disks) keepsHalfFree(node string, more int64) bool {
	s := d.inventories[node]
	return s.Usable > 0 && s.Unused-more >= s.Usable/2
}

// runsLow reports whether less than a quarter of a node's disk is known to be free.
func (d *disks) runsLow(node string) bool {
	s := d.inventories[node]
	return s.Unused < s.Usable/4
}

// dropCrowdingCopies turns the default copies of a group into spare ones if a disk runs low. cleanup.go then deletes
// them, and the home's mirror.
func (cp *copier) dropCrowdingCopies(group []*object.Volume) {
	for _, v := range group {
		for i := range v.Copies {
			c := &v.Copies[i]
			switch {
			case !c.Standby():
				continue
			case cp.disks.runsLow(c.Node):
				c.Until = cp.now.UnixNano()
			case cp.disks.runsLow(v.Home):
				// Only the mirror is in the way. The copy is still better than none.
				c.Until = cp.now.Add(spareCopyLife).UnixNano()
			default:
				continue
			}
			c.Error = ""
		}
	}
}

// mayShrink reports whether v may become empty without a report. Caches and queues do that all the time, so a default copy
// reports it only if an option says so. The standby has the earlier states either way.
func mayShrink(usage *rules.Usage, v *object.Volume) bool {
	if _, isSet := rules.Effective(v)["shrink"]; isSet {
		return rules.OptionsOf(v).MayShrink
	}
	return usage.Protection(v).DefaultCopy
}
