package timeline

import (
	"fmt"
	"time"

	"github.com/docker/go-units"

	"skep/admin/api"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// volumeRecords returns the records of a volume's backups and of the changes of its home. was may be nil.
func volumeRecords(snap *store.Snapshot, was, v *object.Volume) (all []record) {
	about := record{Source: v.Name}
	about.TimelineEvent = api.TimelineEvent{Volume: v.Name, Stack: v.Labels[labelspec.Stack], Node: volumes.NodeName(snap, v.Home)}
	if was == nil || was.Backup.Tried != v.Backup.Tried {
		all = backupRecords(about, fmt.Sprintf("volume %s on node %s", v.Name, about.Node), v.Backup)
	}
	if was == nil || was.Epoch != v.Epoch {
		all = append(all, homeRecords(snap, about, was, v)...)
	}
	if len(all) == 0 {
		return nil // most changes are those of copies, and finding the users reads all services
	}
	services := usersOf(snap, v.Name)
	for i := range all {
		all[i].Services = services
	}
	return all
}

// usersOf returns the names of the services that mount a volume. snap may be nil.
func usersOf(snap *store.Snapshot, volume string) (services []string) {
	if snap == nil || volume == "" {
		return nil
	}
	if v := volumes.Named(snap, volume); v != nil {
		for _, user := range volumes.NewUsage(snap).Users(v) {
			services = append(services, user.Service.Spec.Name)
		}
	}
	return sortedSet(services)
}

func homeRecords(snap *store.Snapshot, r record, was, v *object.Volume) []record {
	r.ID = identity("home", v.ID, v.Epoch)
	r.Kind = api.EventFailover
	r.Time = v.UpdatedAt
	switch f := v.FailedOver; {
	case f != nil && f.Epoch == v.Epoch:
		r.Time = time.Unix(0, f.At)
		r.Failed = true
		r.OtherNodes = []string{volumes.NodeName(snap, f.From)}
		r.Text = fmt.Sprintf("volume %s failed over from node %s to node %s", v.Name, r.OtherNodes[0], r.Node)
		r.Text += fmt.Sprintf(", using a copy made %s before the last contact with the old node", lasted(time.Unix(0, f.Taken), time.Unix(0, f.Heard)))
	case was != nil && was.Move != nil && was.Move.Restore != nil && was.Move.Restore.Live:
		r.Kind = api.EventBackup
		r.Text = fmt.Sprintf("volume %s was copied on node %s from volume %s", v.Name, r.Node, was.Move.Restore.Volume)
	case was != nil && was.Move != nil && was.Move.Restore != nil:
		r.Kind = api.EventBackup
		r.Text = fmt.Sprintf("volume %s was restored on node %s from backup %.8s", v.Name, r.Node, was.Move.Restore.Snapshot)
	case was != nil && was.Home != "" && was.Home != v.Home && v.Home != "":
		r.OtherNodes = []string{volumes.NodeName(snap, was.Home)}
		r.Text = fmt.Sprintf("volume %s moved from node %s to node %s", v.Name, r.OtherNodes[0], r.Node)
	default:
		return nil
	}
	if was != nil && was.Move != nil && !r.Failed {
		r.End = r.Time
		r.Time = time.Unix(0, was.Move.Started)
	}
	return []record{r}
}

// backupRecords returns the record of the last attempt to back something up. The store has no start of one that failed.
func backupRecords(r record, what string, status object.BackupStatus) []record {
	if status.Tried == 0 {
		return nil
	}
	end := time.Unix(0, status.Tried)
	r.ID = identity("backup", r.Source, status.Tried)
	r.Kind = api.EventBackup
	r.Time = end
	r.Text = "the backup of " + what
	if status.Error != "" || status.Last == nil {
		r.Result = status.Error
		var lastGood int64
		if status.Last != nil {
			lastGood = status.Last.Taken
		}
		// Retries are repetitions until a backup succeeds, or the volume moves.
		r = finishedRun(r, end, "failed", true)
		return []record{repeating(r, r.Source, r.Node, lastGood, causeOf(r))}
	}
	r.Time = time.Unix(0, min(status.Last.Taken, status.Tried))
	r.Text += fmt.Sprintf(" (%s, %s new)", units.HumanSize(float64(status.Last.Size)), units.HumanSize(float64(status.Last.Added)))
	// Each backup has its own record, because its time and size matter for a restore. The series only lets a crowded
	// query join them.
	if end.Sub(r.Time) < briefRun {
		r.Series = identity("backups", r.Source, r.Node)
	}
	return []record{finishedRun(r, end, "succeeded", false)}
}
