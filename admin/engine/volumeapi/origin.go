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

// backupList has the backups that a target holds under one volume name, the oldest first.
//
// They need not all be of the volume that has the name now: earlier volumes of that name, and other swarms with the
// same target, write to the same repository. A restore must not pick such a backup by accident. Each backup therefore
// records the ID of its volume (its Series) and of its swarm, and this type tells them apart.
type backupList struct {
	// name is the volume's name, and swarm the ID of this swarm.
	name, swarm string
	// volume is the one that has the name now, or nil.
	volume  *object.Volume
	backups []object.Backup
}

func newBackupList(s *store.Snapshot, name string, backups []object.Backup) backupList {
	repo := backupList{name: name, volume: volumes.Named(s, name), backups: backups}
	if c := s.Cluster(); c != nil {
		repo.swarm = c.ID
	}
	return repo
}

// own reports whether b was made by the volume that has the name now.
func (repo backupList) own(b object.Backup) bool {
	v := repo.volume
	if v == nil {
		return false
	}
	isLast := v.Backup.Last != nil && v.Backup.Last.ID == b.ID
	return b.Series == v.ID || isLast
}

// view returns a backup with its origin.
func (repo backupList) view(b object.Backup) api.VolumeBackup {
	out := backupView(b)
	out.Own = repo.own(b)
	switch {
	case out.Own:
		out.Origin = "this volume"
	case b.Series == "":
		out.Origin = "unknown"
	case b.Swarm == "":
		out.Origin = fmt.Sprintf("another volume (%.12s)", b.Series)
	case b.Swarm == repo.swarm:
		out.Origin = fmt.Sprintf("an earlier volume (%.12s, on %s)", b.Series, b.Node)
	default:
		out.Origin = fmt.Sprintf("another swarm (%.12s, on %s)", b.Swarm, b.Node)
	}
	return out
}

func (repo backupList) only(keep func(object.Backup) bool) []object.Backup {
	return slices.DeleteFunc(slices.Clone(repo.backups), func(b object.Backup) bool { return !keep(b) })
}

// named returns the backup whose ID begins with a prefix.
func (repo backupList) named(prefix string) (b object.Backup, err error) {
	list := repo.only(func(b object.Backup) bool { return strings.HasPrefix(b.ID, prefix) })
	switch {
	case len(list) == 0:
		return b, repo.missing(prefix)
	case len(list) > 1:
		return b, httpapi.Invalid("the IDs of %d backups start with %s: specify more of the ID", len(list), prefix)
	}
	return list[0], nil
}

func (repo backupList) missing(prefix string) error {
	return errkind.Errorf(errdefs.ErrNotFound, "the backup target has no %s of volume %s: see 'skep volume backups %[2]s'", strings.TrimSpace("backup "+prefix), repo.name)
}

// candidates returns the backups among which a restore chooses if the user names none: the volume's own.
// If it has none, the others will do, provided that they all come from one volume. Backups from outside
// this swarm replace existing data only if the user has named the target.
func (repo backupList) candidates(replacesData, targetNamed bool) ([]object.Backup, error) {
	if own := repo.only(repo.own); len(own) > 0 {
		return own, nil
	}
	if len(repo.backups) == 0 {
		return nil, repo.missing("")
	}
	newest := repo.view(repo.backups[len(repo.backups)-1])
	others := repo.only(func(b object.Backup) bool { return b.Series == repo.backups[0].Series })
	ambiguous := len(others) < len(repo.backups)
	ofThisSwarm := !slices.ContainsFunc(others, func(b object.Backup) bool { return b.Swarm == "" || b.Swarm != repo.swarm })
	// A node of an earlier version lists no series. Such backups are shown as "unknown", and are not refused.
	foreign := others[0].Series != "" && !ofThisSwarm
	overwritesUnasked := replacesData && foreign && !targetNamed
	if ambiguous || overwritesUnasked {
		return nil, conflict("volume %s has no backup of its own, and the newest backup in the target is from %s: see 'skep volume backups --wide %[1]s', and choose one, for example with --snapshot %[3]s",
			repo.name, newest.Origin, newest.ShortID())
	}
	return others, nil
}

// newestGood returns the newest backup of list that has no known flaw, and the newer ones that it passes over. If all
// have a flaw, such as being empty, it returns the newest that is not damaged.
func (repo backupList) newestGood(list []object.Backup) (b object.Backup, passedOver []object.Backup, err error) {
	for _, strict := range []bool{true, false} {
		for i, b := range slices.Backward(list) {
			tolerated := !strict && b.Flaw != object.FlawDamaged
			if b.Flaw == "" || tolerated {
				return b, list[i+1:], nil
			}
		}
	}
	return b, nil, conflict("all backups of volume %s are damaged: see 'skep volume backups %[1]s'; if you have repaired the damaged files, choose a backup, for example with --snapshot %.8[2]s",
		repo.name, list[len(list)-1].ID)
}
