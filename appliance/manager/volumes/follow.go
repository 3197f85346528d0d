package volumes

import (
	"slices"

	"skep/store/object"
	rules "skep/store/volumes"
)

// A database often mounts volumes without data next to the one that has its backups: a directory that its deploy has
// uploaded, or a VOLUME of its image. When a user restores the database after the loss of its node, its task must not
// keep waiting for those.

// followRestore starts a lost volume that was vacant (vacant.go) on the node where a user has given data to another
// volume of its group. The next task fills it with the files of its deploy, if it has any. Whatever a node still has of
// the volume is set aside.
func (mv *mover) followRestore(v *object.Volume) {
	// A volume with a backup target may have a backup that is newer than its record, and the user may be about to restore it.
	hadNoData := v.Vacant != 0 && v.Target == ""
	isMissing := mv.disks.known(place{v.ID, v.Home}) && mv.dirOn(v, v.Home) == nil
	isLost := rules.Opened(v) && (mv.gone(v.Home) || isMissing)
	if !hadNoData || !isLost || v.Move != nil {
		return
	}
	group := mv.group(v)
	isRestored := func(m *object.Volume) bool { return rules.Chosen(mv.snap, m) && mv.up(m.Home) && mv.confirmed(m) }
	if i := slices.IndexFunc(group, isRestored); i >= 0 {
		rules.StartAnew(mv.snap, v, group[i].Home)
	}
}
