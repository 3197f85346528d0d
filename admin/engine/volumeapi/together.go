package volumeapi

import (
	"context"
	"fmt"
	"slices"
	"time"

	"skep/admin/api"
	"skep/store"
	"skep/store/object"
	"skep/store/volumes"
)

// The volumes of a task are backed up as of one instant ([volumes.Usage.BackupSet]). This file makes a restore choose
// backups of one instant, whether the volumes are restored together or one after the other.

// companion is another volume of a backup set, with the backups that a restore may choose.
type companion struct {
	backupList
	choices []object.Backup
	// err is why its backups could not be listed.
	err error
}

// companions lists the backups of the other volumes of v's set, as a node sees them. v may be nil.
func (a *API) companions(ctx context.Context, s *store.Snapshot, v *object.Volume, node, target string) (all []companion) {
	if v == nil {
		return nil
	}
	usage := volumes.NewUsage(s)
	set := usage.BackupSet(v)
	if v.Target == "" {
		set = usage.Group(v) // In a new swarm, the volumes may get their backup options only after the restore.
	}
	for _, m := range set[1:] {
		repo, err := a.backupsOn(ctx, s, node, target, m.Name)
		c := companion{backupList: repo, err: err}
		c.choices, _ = c.candidates(false, true) // A volume with nothing to choose from has no say in the instant.
		all = append(all, c)
	}
	return all
}

// newestShared is [backupList.newestGood], but prefers a backup whose instant the companions have, too. Backups that
// were made one by one share none. Unless mustShare is set, it does not go back far: a companion whose backups have
// failed for weeks must not cost a database those weeks.
func (repo backupList) newestShared(list []object.Backup, others []companion, mustShare bool) (b object.Backup, passedOver []object.Backup, err error) {
	var lists [][]object.Backup
	for _, c := range others {
		lists = append(lists, c.excused(c.choices))
	}
	if i := volumes.SharedBackup(repo.excused(list), lists); i >= 0 && (mustShare || !isLongOutdated(list[i], list[i+1:])) {
		return list[i], list[i+1:], nil
	}
	return repo.newestGood(list)
}

// isLongOutdated reports whether several of the newer backups are good, and one is more than a missed night ahead of b.
func isLongOutdated(b object.Backup, newer []object.Backup) bool {
	const missedNight = 36 * time.Hour
	good := slices.DeleteFunc(slices.Clone(newer), func(n object.Backup) bool { return n.Flaw != "" })
	return len(good) > 1 && time.Duration(good[len(good)-1].Taken-b.Taken) > missedNight
}

// excused returns backups without the flaw of being small, if their volume may shrink. A queue that has emptied must not
// send the database of its task back to the day on which it was last full.
func (repo backupList) excused(list []object.Backup) []object.Backup {
	if repo.volume == nil || !volumes.OptionsOf(repo.volume).MayShrink {
		return list
	}
	list = slices.Clone(list)
	for i, b := range list {
		if b.Flaw == object.FlawShrunk || b.Flaw == object.FlawEmpty {
			list[i].Flaw = ""
		}
	}
	return list
}

// at returns the companion's backup of the same point in time as b, or nil.
func (c companion) at(b object.Backup) *object.Backup {
	i := slices.IndexFunc(c.backups, func(o object.Backup) bool { return o.Taken == b.Taken && b.Taken != 0 && !o.Dump })
	if i < 0 {
		return nil
	}
	return &c.backups[i]
}

// addCompanions adds to a reply the backups that are restored with b, and returns their sources.
func addCompanions(reply *api.VolumeRestore, target string, b object.Backup, others []companion) (from []object.VolumeRestore, err error) {
	if len(others) == 0 {
		return nil, conflict("no other volume is backed up together with volume %s: leave out '--together'", reply.Volume)
	}
	for _, c := range others {
		match := c.at(b)
		if c.err != nil {
			return nil, c.err
		}
		if match == nil || match.Flaw == object.FlawDamaged {
			return nil, conflict("volume %s has no intact backup from the same point in time as backup %.8s of volume %s: choose another with '--snapshot', or restore each volume by itself", c.name, b.ID, reply.Volume)
		}
		reply.With = append(reply.With, api.RestoredWith{Volume: c.name, Backup: c.view(*match), Epoch: c.volume.Epoch})
		from = append(from, object.VolumeRestore{Target: target, Volume: c.name, Snapshot: match.ID})
	}
	return from, nil
}

// restoredAt returns the companions that the client has already restored to the instant of b.
func restoredAt(b object.Backup, others []companion, separately map[string]string) (restored []*object.Volume) {
	for _, c := range others {
		if match := c.at(b); match != nil && match.ID == separately[c.name] {
			restored = append(restored, c.volume)
		}
	}
	return restored
}

// companionNotes tell a user who restores only the backup b of a volume how to get the other volumes to its instant.
// A client that restores those separately needs no such advice.
func companionNotes(volume string, b object.Backup, others []companion, separately map[string]string) (notes []string) {
	for _, c := range others {
		_, isPlanned := separately[c.name]
		switch match := c.at(b); {
		case c.err != nil:
			notes = append(notes, fmt.Sprintf("The backups of volume %s could not be compared with this one: %v.", c.name, c.err))
		case match != nil && isPlanned:
		case match != nil:
			notes = append(notes, fmt.Sprintf("Backup %.8s of volume %s is from the same point in time. Unless you restore that backup separately, use 'skep volume restore --together %s' to restore both volumes at once.",
				match.ID, c.name, volume))
		case len(c.backups) > 0:
			notes = append(notes, fmt.Sprintf("Volume %s has no backup from the same point in time.", c.name))
		}
	}
	return notes
}
