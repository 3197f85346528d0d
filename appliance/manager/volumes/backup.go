package volumes

import (
	"context"
	"fmt"
	"time"

	"skep/appliance/volumerpc"
	"skep/store"
	"skep/store/object"
	rules "skep/store/volumes"
)

// backupAgain is the pause after a backup that failed.
const backupAgain = 15 * time.Minute

// noteBackups notes since when a volume's backups are due.
func (r *round) noteBackups(v *object.Volume) {
	if v.Target != "" && (v.Backup.Since == 0 || v.Backup.Since > r.now.Add(time.Hour).UnixNano()) {
		v.Backup.Since = r.now.UnixNano()
	}
}

// backupDue reports whether a backup is asked for, is due, or is to be tried again. Due times that
// were missed become one.
func (r *round) backupDue(v *object.Volume) bool {
	b, o := &v.Backup, rules.OptionsOf(v)
	switch {
	case v.Target == "" || o.Backup == "":
		return false
	case b.Asked != b.Answered, b.Error != "" && r.elapsed(b.Tried, backupAgain), b.Tried > r.now.Add(time.Hour).UnixNano():
		return true
	}
	return r.reached(o.Schedule.Next(time.Unix(0, max(b.Since, b.Tried))))
}

// backup makes a backup, and returns how the record changes.
func (j *job) backup(ctx context.Context) (effect, error) {
	o, asked := rules.OptionsOf(j.v), j.v.Backup.Asked
	var made *object.Backup
	repo, err := repository(j.snap, j.v.Target, j.v.Name)
	if err == nil {
		made, err = j.nodes.Backup(ctx, j.node, volumerpc.BackupRequest{
			Ref: j.ref, Repository: repo, MaxPause: o.MaxPause, Keep: o.Keep, Zone: o.Zone, Dump: o.Dump,
		})
	}
	return func(v *object.Volume, now time.Time) {
		b := &v.Backup
		b.Answered, b.Tried, b.Error = asked, now.UnixNano(), text(err)
		if made != nil {
			b.Emptied = made.Size == 0 && (b.Emptied || b.Last != nil && b.Last.Size > 0)
			b.Last = made
		}
	}, err
}

func repository(s *store.Snapshot, target, volume string) (volumerpc.Repository, error) {
	for secret := range s.Secrets.By(store.ByName, target) {
		return volumerpc.Repository{Target: secret.Spec.Data, Volume: volume}, nil
	}
	return volumerpc.Repository{}, fmt.Errorf("there is no secret %s that describes the target", target)
}
