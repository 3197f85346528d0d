package volumes

import (
	"cmp"
	"fmt"
	"time"

	"skep/store"
	"skep/store/backupspec"
	"skep/store/object"
	"skep/store/schedule"
)

// Backups of volumes are of little use after a disaster without the services and secrets that go with them. So the
// swarm's own state is backed up to every target that a volume uses, and to those that a user has chosen. Each such
// target has a record, [object.StateBackup]. This file decides which records exist, and when their next backup is due.

const (
	// DefaultSwarmBackupSchedule runs after the default schedule of volumes.
	DefaultSwarmBackupSchedule = "0 4 * * *"
	// DefaultSwarmBackupKeep keeps more than that of volumes, because the state is small and is saved more often.
	DefaultSwarmBackupKeep = "5,24h,7d,4w,6m"
	// SwarmBackupOff is the schedule of a record that turns the backups of the state off for a target that a volume uses.
	SwarmBackupOff = "off"

	// pause is the least time after an attempt until a retry, or until a backup that a volume's backup has caused.
	pause = 5 * time.Minute
	// shortPause replaces pause when a volume has got data for the first time.
	shortPause = 5 * time.Second
)

// SwarmBackupOptions are the options of a record, with their defaults.
type SwarmBackupOptions struct {
	Schedule schedule.Schedule
	Zone     *time.Location
	Keep     backupspec.Keep
}

// SwarmBackupOptionsOf reads the options of a record that is not Off.
func SwarmBackupOptionsOf(b *object.StateBackup) (o SwarmBackupOptions, err error) {
	if o.Schedule, err = schedule.Parse(cmp.Or(b.Schedule, DefaultSwarmBackupSchedule), b.Zone); err != nil {
		return o, fmt.Errorf("schedule: %w", err)
	}
	if o.Zone, err = time.LoadLocation(b.Zone); err != nil {
		return o, fmt.Errorf("zone: %w", err)
	}
	if o.Keep, err = backupspec.ParseKeep(cmp.Or(b.Keep, DefaultSwarmBackupKeep)); err != nil {
		return o, fmt.Errorf("keep: %w", err)
	}
	return o, nil
}

// VolumeTargets returns the targets that volumes have.
func VolumeTargets(s *store.Snapshot) map[string]bool {
	targets := map[string]bool{}
	for v := range s.Volumes.All() {
		if v.Target != "" {
			targets[v.Target] = true
		}
	}
	return targets
}

// SwarmBackupRecords returns the records to create and to delete, so that there is one for each target that
// a volume has or a user chose.
func SwarmBackupRecords(s *store.Snapshot, now time.Time) (missing, unused []object.Object) {
	targets := VolumeTargets(s)
	for b := range s.StateBackups.All() {
		if !b.Chosen && !targets[b.ID] {
			unused = append(unused, b.Clone())
		}
		delete(targets, b.ID)
	}
	for target := range targets {
		missing = append(missing, &object.StateBackup{ID: target, Status: object.BackupStatus{Since: now.UnixNano()}})
	}
	return missing, unused
}

// Homed returns the IDs of the volumes of a target that have data.
func Homed(s *store.Snapshot, target string) map[string]bool {
	homed := map[string]bool{}
	for v := range s.Volumes.All() {
		hasData := v.Home != "" && v.Origin != object.OriginNew
		if v.Target == target && hasData {
			homed[v.ID] = true
		}
	}
	return homed
}

// SwarmBackupScheduled returns when the backup after the last one that succeeded is due by the schedule, or
// the zero time if none is.
func SwarmBackupScheduled(b *object.StateBackup) time.Time {
	o, err := SwarmBackupOptionsOf(b)
	switch {
	case err != nil:
		return time.Time{}
	case b.Status.Last == nil:
		return time.Unix(0, b.Status.Since)
	}
	return o.Schedule.Next(time.Unix(0, max(b.Status.Since, b.Status.Last.Taken)))
}

// SwarmBackupDue returns when the next attempt to back up the state to a target begins, or the zero time if none does.
// saved is the result of [Homed] for the state in the last backup, or nil if that is not known.
//
// If the last backup shows a volume as having no data, a restored swarm would create that volume empty. The state is
// therefore saved within seconds after a volume first gets data.
func SwarmBackupDue(s *store.Snapshot, b *object.StateBackup, saved map[string]bool, now time.Time) time.Time {
	status := b.Status
	tried := time.Unix(0, status.Tried)
	secret := SecretNamed(s, b.ID)
	asked := status.Asked != status.Answered
	clockWasWrong := tried.After(now.Add(time.Hour))
	secretReplaced := secret != nil && secret.CreatedAt.After(tried) && !secret.CreatedAt.After(now)
	switch {
	case b.Schedule == SwarmBackupOff:
		return time.Time{}
	case asked, status.Tried == 0, clockWasWrong:
		return now
	case secretReplaced:
		return now // it may describe another target, or correct the cause of a failure
	case status.Error != "" || status.Last == nil:
		return tried.Add(pause)
	}
	due := SwarmBackupScheduled(b)
	for id := range Homed(s, b.ID) {
		v, _ := s.Volumes.Get(id)
		if saved != nil && !saved[id] {
			return tried.Add(shortPause)
		}
		// The state is saved soon after a volume's backups begin or one of them succeeds, so that a restored
		// swarm knows of them.
		begunSince := v.Backup.Since > status.Last.Taken
		backedUpSince := v.Backup.Error == "" && v.Backup.Tried > status.Last.Taken
		soon := tried.Add(pause)
		isEarlier := due.IsZero() || soon.Before(due)
		hasNews := begunSince || backedUpSince
		if hasNews && isEarlier {
			due = soon
		}
	}
	return due
}
