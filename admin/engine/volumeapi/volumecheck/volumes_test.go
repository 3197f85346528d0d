package volumecheck

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/admin/problems/problemstest"
	"skep/store"
	"skep/store/object"
)

func withVolume() problems.Facts {
	f := problemstest.Well()
	f.Checks = append(f.Checks, func(f problems.Facts) []problems.Problem { return Problems(f, store.New().Snapshot()) })
	f.Volumes = []api.Volume{{
		Name: "pg", Home: "wrk1", HomeID: f.Nodes[0].ID, HomeUp: true, Users: []string{"db"}, Standbys: 1, Every: time.Minute,
		Copies: []api.VolumeCopy{{Node: "wrk2", Up: true, Standby: true, Taken: problemstest.Now().Add(-3 * time.Minute)}},
		Backup: &api.BackupStatus{Target: "offsite", Last: &api.VolumeBackup{Taken: problemstest.Now().Add(-5 * time.Hour)}, Due: problemstest.Now().Add(-2 * time.Hour)},
	}}
	return f
}

func TestFind_VolumesHaveOneProblemForEachCause(t *testing.T) {
	type volume = api.Volume
	for _, c := range []struct {
		change     func(*volume)
		text, hint string
	}{
		{change: func(*volume) {}},
		{change: func(v *volume) { v.HomeUp, v.Restarting = false, true }},
		{change: func(v *volume) { v.Copies[0].Taken = time.Time{} }},
		{change: func(v *volume) { v.Copies, v.Created = nil, problemstest.Now() }},
		{func(v *volume) { v.HomeUp, v.Backup.Overdue = false, true }, "on wrk2, and is 3m old", "skep volume promote pg"},
		{func(v *volume) { v.HomeUp, v.Copies = false, nil }, "last backup is 5h old", "skep volume promote pg  # uses that backup"},
		{func(v *volume) { v.HomeUp, v.HomeID, v.Copies = false, "gone", nil }, "last backup is 5h old", "skep volume promote pg  # uses that backup"},
		{func(v *volume) { v.Error, v.Copies = "it is missing", nil }, "last backup is 5h old", "skep volume promote pg  # uses that backup"},
		{func(v *volume) { v.Error, v.Copies, v.Backup.Last.Dump = "it is missing", nil, true }, "last backup is 5h old", "skep volume restore pg"},
		{func(v *volume) { v.HomeUp, v.Copies[0].Measured = false, true }, "3m old (0 files, 0B)", "skep volume promote pg  # uses that copy (0 files, 0B)"},
		{
			func(v *volume) {
				v.HomeUp, v.Backup.Last = false, &api.VolumeBackup{Taken: problemstest.Now(), Files: 4, Size: 2000}
			},
			"promote pg --node wrk2", "skep volume promote pg  # uses that backup (4 files, 2kB)",
		},
		{func(v *volume) { v.HomeUp, v.Copies, v.Backup = false, nil, nil }, "promote pg --empty", "skep node inspect"},
		{func(v *volume) { v.HomeUp, v.Copies, v.Backup = false, nil, nil }, "no backups", "skep node inspect"},
		{func(v *volume) { v.HomeUp, v.HomeID, v.Copies, v.Backup = false, "gone", nil, nil }, "was removed", "skep volume promote pg"},
		{func(v *volume) { v.HomeUp, v.HomeID, v.Copies, v.Backup.Last = false, "gone", nil, nil }, "may still have backups", "skep volume promote pg"},
		{func(v *volume) { v.Error = "it is missing" }, "cannot be used on wrk1: it is missing", "skep volume promote pg"},
		{func(v *volume) { v.Error = "it is missing" }, "mount that", "skep volume promote pg"},
		{func(v *volume) { v.HomeUp, v.Copies, v.Backup.Last.Flaw = false, nil, "shrunk" }, "last backup is 5h old", "skep volume promote pg  # that backup is marked as shrunk"},
		{func(v *volume) { v.Error, v.Removing = "busy", true }, "not removed yet: busy", "skep node ls"},
		{func(v *volume) { v.Rival = "wrk3" }, "on two nodes, wrk1 and wrk3", "skep volume promote pg"},
		{change: func(v *volume) { v.HomeUp, v.HomeAway = false, true }},
		{func(v *volume) { v.Error, v.Doubt = "wrk2 has more", "behind" }, "is out of date: wrk2 has more", "skep volume promote pg"},
		{func(v *volume) { v.Error, v.Doubt = "it is empty", "emptied" }, "shrink=allow", "skep volume promote pg"},
		{func(v *volume) { v.Home, v.Error = "", "wrk2 has some" }, "is on hold so that it does not start empty", "skep volume promote pg"},
		{func(v *volume) { v.Copies[0].Error = "no room" }, "no room", "skep volume ls"},
		{func(v *volume) { v.Copies[0].Shrinks = true }, "has lost most of its files on wrk1", "skep volume promote pg"},
		{func(v *volume) { v.Deposed = "wrk3" }, "switch it off", "skep node inspect"},
		{func(v *volume) { v.MoveError = "no room" }, "failed: no room", "skep volume move pg wrk1"},
		{func(v *volume) { v.Copies = nil }, "0 of 1 standby copies", "skep volume ls"},
		{func(v *volume) { v.Every, v.Copies[0].Error = time.Second, "no room" }, "is 3m old: no room", "skep volume ls"},
		{func(v *volume) { v.Backup.Error, v.Backup.Overdue = "refused", true }, "failed: refused", "skep volume backup pg"},
		{func(v *volume) { v.Backup.Overdue = true }, "overdue by 2h", "skep volume backup pg"},
		{func(v *volume) { v.Backup.Gone = &api.GoneBackup{ID: "aa11"} }, "are gone", "skep volume backups pg"},
		{func(v *volume) { v.Backup.Emptied = true }, "is empty", "skep volume backups pg"},
		{func(v *volume) { v.Backup.Missing, v.Backup.Error = true, "no secret" }, "is missing", "skep secret create offsite"},
	} {
		f := withVolume()
		c.change(&f.Volumes[0])
		found := problems.Find(f)
		if c.text == "" && len(found) == 0 {
			continue
		}
		if len(found) != 1 || c.text == "" || !strings.Contains(fmt.Sprint(found[0]), c.text) || !strings.HasPrefix(found[0].Hint, c.hint) {
			t.Errorf("got %+v, want %q and %q", found, c.text, c.hint)
		}
	}
}

func TestFind_AHomeThatStaysDownInMaintenanceIsAProblem(t *testing.T) {
	for down, want := range map[time.Duration]int{time.Minute: 0, time.Hour: 1} {
		f := withVolume()
		v := &f.Volumes[0]
		v.HomeUp, v.Restarting = false, true
		f.StateSince = map[string]time.Time{v.HomeID: problemstest.Now().Add(-down)}
		if found := problems.Find(f); len(found) != want {
			t.Errorf("after %s: got %+v", down, found)
		}
	}
}

func TestFind_TaskThatWaitsForItsVolumeIsNoSecondProblem(t *testing.T) {
	f := withVolume()
	f.Volumes[0].HomeUp = false
	f.Services = []swarm.Service{{ID: "db", ServiceStatus: &swarm.ServiceStatus{DesiredTasks: 1}}}
	for reason, want := range map[string]int{"volume pg is on wrk1, which is down": 1, "no suitable node": 2} {
		f.Tasks = []swarm.Task{{ServiceID: "db", DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStatePending, Err: reason}}}
		if found := problems.Find(f); len(found) != want {
			t.Errorf("%s: %+v", reason, found)
		}
	}
}

func TestFind_MaintenanceIsNoDrainThatAVolumeBlocks(t *testing.T) {
	for _, restarting := range []bool{false, true} {
		f := withVolume()
		v := &f.Volumes[0]
		v.MoveError, v.Restarting = "no room", restarting
		f.Nodes = append(f.Nodes, swarm.Node{ID: v.HomeID, Spec: swarm.NodeSpec{Availability: swarm.NodeAvailabilityDrain}})
		found := problems.Find(f)
		if slices.ContainsFunc(found, func(p problems.Problem) bool { return p.Kind == problems.VolumeBlocksDrain }) == restarting {
			t.Errorf("in maintenance: %t: %+v", restarting, found)
		}
	}
}

func TestFind_AVolumeWithoutCopiesThatPreventsAFailoverIsReportedAtOnce(t *testing.T) {
	f := withVolume()
	status := &api.FailoverStatus{NotReady: "a reason", NotReadySince: problemstest.Now(), Uncopied: []string{"media"}}
	f.Volumes[0].Failover, f.Volumes[0].Options = status, map[string]string{"failover": "auto"}
	f.Volumes = append(f.Volumes, api.Volume{Name: "media", HomeUp: true, Failover: status})
	if all := problems.Find(f); len(all) != 1 || !strings.HasPrefix(all[0].Hint, "skep volume update media --rm copies") {
		t.Errorf("got %+v", all)
	}
}

func TestFind_AVolumeThatCannotFailOverIsAProblemFromTheEndOfItsGrace(t *testing.T) {
	f := withVolume()
	found := problemstest.Now().Add(-time.Second)
	f.Volumes[0].Failover = &api.FailoverStatus{NotReady: "a missing path", NotReadySince: found.Add(-5 * time.Minute)}
	if all := problems.Find(f); len(all) != 1 || !all[0].Since.Equal(found) {
		t.Errorf("got %+v", all)
	}
}

func TestFind_ARehearsalAsksForNoActionOnTheRealNodes(t *testing.T) {
	f := withVolume()
	f.Volumes[0].Deposed = "wrk2"
	f.Volumes[0].Copies = nil
	f.Volumes[0].Failover = &api.FailoverStatus{NotReady: "it has no copy"}
	f.Nodes[1].Status.State = swarm.NodeStateDisconnected
	for _, rehearsing := range []bool{false, true} {
		f.Self.Rehearsal = rehearsing
		found := fmt.Sprintf("%+v", problems.Find(f))
		for _, advice := range []string{"switch it off", "a copy needs another node", "if its home node is lost now", "on m2: "} {
			if strings.Contains(found, advice) == rehearsing {
				t.Errorf("in a rehearsal %t, looking for %q: got %s", rehearsing, advice, found)
			}
		}
	}
}

func TestBackups_DoesNotDenyOlderOnesWhenTheLastIsLost(t *testing.T) {
	last := &api.VolumeBackup{}
	last.Flaw = object.FlawGone
	found := backups(problems.Facts{}, &api.Volume{Name: "pg", Backup: &api.BackupStatus{Error: "no route", Last: last}})
	if got := strings.Join(found[0].Details, "\n"); got != "its last backup is missing from the backup target" {
		t.Errorf("the details are %q", got)
	}
}

func TestFind_AHomeThatHasLeftIsNotExpectedBack(t *testing.T) {
	f := withVolume()
	f.Volumes[0].HomeUp = false
	f.Nodes[0].Status = swarm.NodeStatus{State: swarm.NodeStateDown, Message: string(object.NodeLeft)}
	if got := fmt.Sprint(Problems(f, store.New().Snapshot())); strings.Contains(got, "comes back") || !strings.Contains(got, "wrk1 has left the swarm") {
		t.Error(got)
	}
}

func TestFind_TheLossOfAFailoverLastsUntilTheLeaseHasEnded(t *testing.T) {
	f := withVolume()
	copied := problemstest.Now().Add(-time.Minute)
	fenced := copied.Add(20 * time.Second)
	f.Volumes[0].LastFailover = &api.Failover{At: f.Now, From: "wrk3", LostFrom: copied, LostUntil: copied.Add(time.Millisecond), Fenced: fenced}
	if got := fmt.Sprint(Problems(f, store.New().Snapshot())); !strings.Contains(got, "between "+timestamp(copied)+" and "+timestamp(fenced)) {
		t.Error(got)
	}
}
