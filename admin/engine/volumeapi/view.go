package volumeapi

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store"
	"skep/store/homes"
	"skep/store/object"
	"skep/store/volumes"
)

// backupGrace is how long after its time a backup is overdue.
const backupGrace = time.Hour

func view(s *store.Snapshot, usage *volumes.Usage, v *object.Volume, now time.Time) api.Volume {
	protection := usage.Protection(v)
	out := api.Volume{
		ID: v.ID, Name: v.Name, State: state(s, v), Now: now, Created: v.CreatedAt,
		Home: volumes.NodeName(s, v.Home), HomeID: v.Home, HomeUp: volumes.Up(s, v.Home), Epoch: v.Epoch, Origin: v.Origin,
		Size: v.Size, Files: v.Files, Options: v.Options, Defaults: inherited(v), Users: userNames(usage.Users(v)),
		Standbys: protection.Copies - 1, Every: protection.Every, Copies: copies(s, v, usage.PromotedInstant), Backup: backupStatus(s, v, now),
		Removing: v.Removing, Rival: volumes.NodeName(s, v.Rival), Error: v.Error, MoveError: v.MoveError,
	}
	out.Vacant = v.Vacant != 0
	out.HomeAway, out.Doubt = volumes.Away(s, v.Home), v.Doubt
	out.Starting, out.Deposed = v.Left != "", deposed(s, usage, v)
	out.Failover, out.LastFailover = failoverStatus(s, usage, v), lastFailover(s, v)
	out.State = withReadiness(out.State, out.Failover)
	if n, ok := s.Nodes.Get(v.Home); ok {
		out.Restarting = homes.Restarting(n)
	}
	for _, m := range usage.Group(v)[1:] {
		out.Group = append(out.Group, m.Name)
	}
	if m := usage.CopiedWith(v); m != nil {
		out.CopiedWith = m.Name
	}
	if m := v.Move; m != nil {
		out.Move = &api.VolumeMove{ID: m.ID, To: volumes.NodeName(s, m.To), Phase: m.Phase, Restore: m.Restore != nil, Done: m.Done, Total: m.Total}
	}
	return out
}

// inherited returns the swarm's default options that are in effect for a volume.
func inherited(v *object.Volume) map[string]string {
	options := maps.Clone(volumes.Effective(v))
	for key := range v.Options {
		delete(options, key)
	}
	return options
}

func state(s *store.Snapshot, v *object.Volume) string {
	isDoubted := v.Doubt != "" && v.Error != ""
	homeWorks := volumes.Up(s, v.Home) && v.Error == ""
	switch {
	case v.Removing:
		return "removing"
	case v.Move != nil && v.Move.Restore != nil:
		return "restoring on " + volumes.NodeName(s, v.Move.To)
	case v.Rival != "":
		return "two homes"
	case volumes.Unused(v) && v.Error != "", isDoubted && volumes.Up(s, v.Home):
		return "in doubt"
	case volumes.AwaitsClone(v):
		return "not filled"
	case v.Home == "":
		return "new"
	case volumes.Unfilled(v) && homeWorks:
		return "not filled"
	case volumes.Away(s, v.Home) && volumes.OnFailedDisk(s, v.Home, v.Name) != "":
		return "failed"
	case volumes.Away(s, v.Home):
		return "home away"
	case !volumes.Up(s, v.Home):
		return "home down"
	case v.Error != "":
		return "failed"
	case v.Move != nil:
		return "moving to " + volumes.NodeName(s, v.Move.To)
	case v.Origin != "":
		return "preparing"
	}
	return "ready"
}

// deposed returns a node that is not connected, and on which a task of an earlier epoch may still
// run, or nothing.
func deposed(s *store.Snapshot, usage *volumes.Usage, v *object.Volume) string {
	earlier := func(tv object.TaskVolume) bool { return tv.ID == v.ID && tv.Epoch < v.Epoch }
	for _, user := range usage.Users(v) {
		for t := range s.Tasks.By(store.ByService, user.Service.ID) {
			mayRun := t.Status.State == swarm.TaskStateRunning && t.NodeID != v.Home && !volumes.Up(s, t.NodeID)
			mayWrite := mayRun && !volumes.Fenced(v, t)
			if mayWrite && slices.ContainsFunc(t.Volumes, earlier) {
				return volumes.NodeName(s, t.NodeID)
			}
		}
	}
	return ""
}

func userNames(users []volumes.User) []string {
	names := []string{}
	for _, u := range users {
		name := u.Service.Spec.Name
		if u.Slot != 0 {
			name += "." + strconv.Itoa(u.Slot)
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// copies leaves out those that are about to be set aside or are on a failed disk, because they cannot be promoted.
func copies(s *store.Snapshot, v *object.Volume, taken func(*object.Volume, object.VolumeCopy) int64) []api.VolumeCopy {
	list := []api.VolumeCopy{}
	for _, c := range v.Copies {
		if !c.Ahead && volumes.OnFailedDisk(s, c.Node, v.Name) == "" {
			list = append(list, api.VolumeCopy{
				Node: volumes.NodeName(s, c.Node), Up: volumes.Up(s, c.Node), Taken: instant(taken(v, c)), Standby: c.Until == 0, Error: c.Error,
				Size: c.Size, Files: c.Files, Measured: c.Measured,
				Shrinks: c.Shrinks, Final: volumes.HasEveryWrite(s, v, c.Epoch, taken(v, c)),
			})
		}
	}
	return list
}

func backupStatus(s *store.Snapshot, v *object.Volume, now time.Time) *api.BackupStatus {
	if v.Target == "" {
		return nil
	}
	b, since := v.Backup, v.Backup.Since
	out := &api.BackupStatus{
		Target: v.Target, Missing: volumes.SecretNamed(s, v.Target) == nil, Asked: b.Asked, Answered: b.Answered, Error: b.Error, Emptied: b.Emptied,
		Damage: b.Damage, DamageFound: instant(b.DamageFound), VerifyAsked: b.VerifyAsked, VerifyAnswered: b.VerifyAnswered, VerifySnapshot: b.VerifySnapshot,
		Done: b.Done, Total: b.Total, Reply: verificationView(b.Reply), Verified: verificationView(b.Verified),
	}
	if g := b.Gone; g != nil {
		out.Gone = &api.GoneBackup{ID: g.ID, Taken: instant(g.Taken), Found: instant(g.Found)}
	}
	if b.Proved != nil {
		out.Proved = new(backupView(*b.Proved))
	}
	if b.Last != nil {
		out.Last, since = new(backupView(*b.Last)), max(since, b.Last.Taken)
	}
	o := volumes.OptionsOf(v)
	isScheduled := b.Since != 0 && o.Backup != ""
	if isScheduled && v.Home != "" {
		out.Due = o.Schedule.Next(instant(since)).UTC()
		out.Overdue = !out.Due.IsZero() && now.Sub(out.Due) > backupGrace
	}
	return out
}

func backupView(b object.Backup) api.VolumeBackup {
	return api.VolumeBackup{ID: b.ID, Taken: instant(b.Taken), Files: b.Files, Size: b.Size, Added: b.Added, Dump: b.Dump, Flaw: b.Flaw, Omits: b.Omits, Proved: instant(b.Proved)}
}

func verificationView(v *object.Verification) *api.Verification {
	if v == nil {
		return nil
	}
	return &api.Verification{Snapshot: v.Snapshot, Ended: instant(v.Ended), Error: v.Error, Flaw: v.Flaw, Restored: v.Restored, Checked: v.Checked}
}

func instant(nanos int64) time.Time {
	if nanos == 0 {
		return time.Time{}
	}
	return time.Unix(0, nanos).UTC()
}
