package volumeapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
	"skep/store/volumes"
)

// shelf is the backups in the repository of a name, the oldest first. Other swarms with the same
// target, and earlier volumes of the name, put theirs into the same repository.
type shelf struct {
	name, swarm string
	// volume is the one that has the name now, or nil.
	volume  *object.Volume
	backups []object.Backup
}

func newShelf(s *store.Snapshot, name string, backups []object.Backup) shelf {
	sh := shelf{name: name, volume: volumes.Named(s, name), backups: backups}
	if c := s.Cluster(); c != nil {
		sh.swarm = c.ID
	}
	return sh
}

// own reports whether the present volume has made a backup. A node of an earlier version lists no
// series, and then only the last backup is known to be the volume's.
func (sh shelf) own(b object.Backup) bool {
	v := sh.volume
	return v != nil && (b.Series == v.ID || v.Backup.Last != nil && v.Backup.Last.ID == b.ID)
}

// view returns a backup with its origin.
func (sh shelf) view(b object.Backup) api.VolumeBackup {
	out := backupView(b)
	switch out.Own = sh.own(b); {
	case out.Own:
		out.Origin = "this volume"
	case b.Series == "":
		out.Origin = "unknown"
	case b.Swarm == "":
		out.Origin = fmt.Sprintf("another volume (%.12s)", b.Series)
	case b.Swarm == sh.swarm:
		out.Origin = fmt.Sprintf("an earlier volume (%.12s, on %s)", b.Series, b.Node)
	default:
		out.Origin = fmt.Sprintf("another swarm (%.12s, on %s)", b.Swarm, b.Node)
	}
	return out
}

func (sh shelf) only(keep func(object.Backup) bool) []object.Backup {
	return slices.DeleteFunc(slices.Clone(sh.backups), func(b object.Backup) bool { return !keep(b) })
}

// named returns the backup whose ID begins with a prefix.
func (sh shelf) named(prefix string) (b object.Backup, err error) {
	list := sh.only(func(b object.Backup) bool { return strings.HasPrefix(b.ID, prefix) })
	switch {
	case len(list) == 0:
		return b, sh.missing(prefix)
	case len(list) > 1:
		return b, httpapi.Invalid("the IDs of %d backups begin with %s: give more of the ID", len(list), prefix)
	}
	return list[0], nil
}

func (sh shelf) missing(prefix string) error {
	return errkind.Errorf(errdefs.ErrNotFound, "the target has no %s of volume %s: see skep volume backups %[2]s", strings.TrimSpace("backup "+prefix), sh.name)
}

// candidates returns the backups among which a restore chooses if the user names none: the volume's own.
// If it has none, the others will do, provided that they all come from one volume. Backups from outside
// this swarm replace existing data only if the user has named the target.
func (sh shelf) candidates(replacesData, targetNamed bool) ([]object.Backup, error) {
	if own := sh.only(sh.own); len(own) > 0 {
		return own, nil
	}
	if len(sh.backups) == 0 {
		return nil, sh.missing("")
	}
	newest := sh.view(sh.backups[len(sh.backups)-1])
	others := sh.only(func(b object.Backup) bool { return b.Series == sh.backups[0].Series })
	ambiguous := len(others) < len(sh.backups)
	ofThisSwarm := !slices.ContainsFunc(others, func(b object.Backup) bool { return b.Swarm == "" || b.Swarm != sh.swarm })
	// A node of an earlier version lists no series. Such backups are shown as "unknown", and are not refused.
	foreign := others[0].Series != "" && !ofThisSwarm
	if ambiguous || replacesData && foreign && !targetNamed {
		return nil, conflict("volume %s has no backup of its own, and the newest in the target is of %s: see skep volume backups --wide %[1]s, and choose one, for example with --snapshot %[3]s",
			sh.name, newest.Origin, newest.ShortID())
	}
	return others, nil
}

// newestGood returns the newest backup without a flaw, and the newer ones. If all have a flaw, it
// returns the newest that is not damaged.
func (sh shelf) newestGood(list []object.Backup) (b object.Backup, passedOver []object.Backup, err error) {
	for _, strict := range []bool{true, false} {
		for i, b := range slices.Backward(list) {
			if b.Flaw == "" || !strict && b.Flaw != object.FlawDamaged {
				return b, list[i+1:], nil
			}
		}
	}
	return b, nil, conflict("all backups of volume %s are damaged: see skep volume backups %[1]s; if you have put the damaged files back, name one, for example with --snapshot %.8[2]s",
		sh.name, list[len(list)-1].ID)
}
