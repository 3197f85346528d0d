package forecast

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"

	"skep/admin/api"
	"skep/store"
	"skep/store/homes"
	"skep/store/object"
	"skep/store/volumes"
)

// data lists what only the lost node has.
func (l *loss) data() {
	for v := range l.State.Volumes.All() {
		// A worker that is only cut off keeps its data, unless the volume goes on without it.
		after, _ := l.after.Volumes.Get(v.ID)
		losesHome := v.Home == l.node.ID || after.Home != v.Home
		hasData := !v.Removing && v.Vacant <= 0
		if !losesHome || !hasData {
			continue
		}
		d := api.LostData{Type: "volume", Name: v.Name}
		if !l.losesBackup(v) {
			d.Backup = lastGood(v.Backup)
		}
		if c := l.newestCopy(v); c != nil {
			d.Copy = time.Unix(0, c.Taken).UTC()
		}
		l.lose(d)
	}
	for t := range l.State.Tasks.By(store.ByNode, l.node.ID) {
		for _, name := range l.localData(t) {
			if homes.Stays(l.State, t) != "" && wanted(t) {
				l.out.Staying = distinct(append(l.out.Staying, name))
			} else if l.movesWithoutData(t) {
				l.out.LeftBehind = distinct(append(l.out.LeftBehind, name))
			}
			if path.IsAbs(name) {
				l.lose(api.LostData{Type: "folder", Name: name})
			} else {
				l.lose(api.LostData{Type: "local volume", Name: name})
			}
		}
	}
	for image := range l.Images {
		if name, _, _ := strings.Cut(image, "@"); l.losesImage(image) {
			l.lose(api.LostData{Type: "image", Name: name, Backup: l.stateBackup()})
		}
	}
	slices.SortFunc(l.out.Data, func(a, b api.LostData) int { return cmp.Or(cmp.Compare(b.Type, a.Type), cmp.Compare(a.Name, b.Name)) })
	l.out.Data = slices.Compact(l.out.Data)
}

// movesWithoutData reports whether a task would start on another node although it needs its local data.
func (l *loss) movesWithoutData(t *object.Task) bool {
	needsData := wanted(t) && len(homes.VolumesOf(l.State, t)) > 0
	isHeld := len(l.volumesHere(t)) > 0 // a volume of the swarm does not move away from local data
	return needsData && !isHeld && fitsSomewhere(l.State, t, l.node.ID)
}

// localData returns the local volumes and folders that a task has written to.
func (l *loss) localData(t *object.Task) (names []string) {
	rev := l.State.Revision(t.ServiceID, t.SpecVersion)
	if rev == nil || !homes.Ran(t) {
		return nil
	}
	all := homes.VolumesOf(l.State, t)
	if t.Slot == 0 || t.JobIteration != nil { // global services and jobs do not follow their data, but have some
		all = homes.Volumes(&rev.Spec)
	}
	for _, v := range all {
		if name := homes.Name(l.State, homes.Trace{Task: t, Volume: v}); volumes.Named(l.State, name) == nil {
			names = append(names, name)
		}
	}
	return names
}

// losesBackup reports whether a volume's last backup is on the disk of the lost node. The volume may have moved since.
func (l *loss) losesBackup(v *object.Volume) bool {
	last := v.Backup.Last
	return last != nil && last.SameDisk && last.Node == volumes.NodeName(l.State, l.node.ID)
}

// stateBackup returns the instant of the newest good backup of the swarm's own state, or zero.
func (l *loss) stateBackup() (newest time.Time) {
	for b := range l.State.StateBackups.All() {
		// The backups of the state do not say which disk they are on, but those of a volume with the same target do.
		isLostToo := slices.ContainsFunc(slices.Collect(l.State.Volumes.All()), func(v *object.Volume) bool { return v.Target == b.ID && l.losesBackup(v) })
		if taken := lastGood(b.Status); taken.After(newest) && !isLostToo {
			newest = taken
		}
	}
	return newest
}

func (l *loss) lose(d api.LostData) {
	ago := func(at time.Time) string { return strings.ToLower(units.HumanDuration(l.Now.Sub(at))) + " ago" }
	switch {
	case !d.Copy.IsZero():
		d.Lost = "the changes since its last copy, " + ago(d.Copy)
	case !d.Backup.IsZero() && d.Type == "image": // the record does not say which images a backup has
		d.Lost = "all of it, unless it was backed up with the swarm " + ago(d.Backup)
	case !d.Backup.IsZero():
		d.Lost = "the changes since its last backup, " + ago(d.Backup)
	default:
		d.Lost = "all of it"
	}
	l.out.Data = append(l.out.Data, d)
}

// newestCopy returns the copy that a volume fails over to, or else its newest whole one on a working node, or nil.
func (l *loss) newestCopy(v *object.Volume) (newest *object.VolumeCopy) {
	if now, _ := l.after.Volumes.Get(v.ID); now.Home != v.Home {
		return volumes.CopyOn(v, now.Home)
	}
	for _, c := range v.Copies {
		if c.Taken != 0 && !isDown(l.State, c.Node) && (newest == nil || c.Taken > newest.Taken) {
			newest = &c
		}
	}
	return newest
}

// lastGood returns the instant of the last backup, or zero if there is none or something is known against it.
func lastGood(b object.BackupStatus) time.Time {
	if b.Last == nil || b.Last.Flaw != "" || b.Gone != nil || b.Damage != "" {
		return time.Time{}
	}
	return time.Unix(0, b.Last.Taken).UTC()
}
