package engine_test

import (
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"

	"skep/admin/api"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

func TestVolumePromote_GivesEachVolumeOfATaskWhatWasShown(t *testing.T) {
	w := newVolumeSwarm(t)
	w.target("offsite", "right", "")
	local := mount.Mount{Type: mount.TypeVolume, Source: "uploads"}
	spec := withMounts("db", 1, swarmMount("pg", "copies=2"), swarmMount("wal", "backup=offsite"), swarmMount("logs"), local)
	if answer := w.do("POST /services/create", spec, ""); !strings.Contains(answer, "volume uploads, which is not copied with volume pg") {
		t.Errorf("the local volume is not named: %s", answer)
	}
	for _, name := range []string{"pg", "wal", "logs"} {
		w.settle(name, "wrk1id")
	}
	w.set("pg", func(v *object.Volume) {
		v.Copies = []object.VolumeCopy{{Node: w.m.nodeID, Epoch: 1, Taken: time.Now().UnixNano()}}
	})
	own := w.record("wal").ID
	w.backups = []object.Backup{{ID: "own", Series: own, Taken: 1}, {ID: "foreign", Series: "other", Taken: 2}}
	w.loseWorker()

	if earlier := w.do("GET /skep/volumes/pg/promotions", "", ""); strings.Contains(earlier, "Fills") {
		t.Errorf("a client of an earlier version would agree to what it cannot show: %s", earlier)
	}
	shown := w.do("GET /skep/volumes/pg/promotions?group=1", "", "")
	for _, want := range []string{"different points in time", "local volume uploads"} {
		if !strings.Contains(shown, want) {
			t.Errorf("the proposal lacks %q: %s", want, shown)
		}
	}
	w.do("POST /skep/volumes/pg/promote", strings.Replace(shown, `"ID":"own"`, `"ID":"foreign"`, 1), "has changed since it was shown")
	w.do("POST /skep/volumes/pg/promote", shown, "")
	pg, wal, logs := w.record("pg"), w.record("wal"), w.record("logs")
	restores := wal.Move != nil && wal.Move.To == pg.Home && wal.Move.Restore.Snapshot == "own"
	if pg.Home != w.m.nodeID || !restores || logs.Home != pg.Home || !volumes.Anew(logs) {
		t.Errorf("got %+v, %+v and %+v", pg, wal, logs)
	}
}

func TestVolume_ThatGoesBackAloneWarnsOfTheOthers(t *testing.T) {
	w := newVolumeSwarm(t)
	w.target("offsite", "right", "")
	w.do("POST /services/create", withMounts("db", 1, swarmMount("pg", "copies=2", "backup=offsite"), swarmMount("wal")), "")
	w.settle("pg", "wrk1id")
	w.settle("wal", "wrk1id")
	w.set("pg", func(v *object.Volume) { v.Copies = []object.VolumeCopy{{Node: w.m.nodeID, Epoch: 1, Taken: 1}} })
	w.backups = []object.Backup{{ID: "own", Series: w.record("pg").ID, Taken: 1}}
	standby := volumes.DataDir{Node: w.m.nodeID, ID: w.record("pg").ID, Role: volumes.Copy}

	const warning = "Volume wal, which the same tasks use, keeps its current data"
	if shown := w.do("GET /skep/volumes/pg/promotions?group=1&data="+standby.Handle(), "", ""); !strings.Contains(shown, warning) || !strings.Contains(shown, `"Followers":["wal"]`) {
		t.Errorf("a promotion: %s", shown)
	}
	if shown := w.do("POST /skep/volumes/pg/restore", `{"DryRun":true}`, ""); !strings.Contains(shown, warning) {
		t.Errorf("a restore: %s", shown)
	}
	if shown := w.do("POST /skep/volumes/pg/restore", `{"DryRun":true,"As":"check"}`, ""); strings.Contains(shown, warning) {
		t.Errorf("a restore into a new volume: %s", shown)
	}
}

func TestVolumePromote_SaysWhyItPassesOverAHomeThatIsUp(t *testing.T) {
	w := newVolumeSwarm(t)
	w.do("POST /services/create", withMounts("db", 1, swarmMount("pg", "copies=2")), "")
	w.settle("pg", "wrk1id")
	w.set("pg", func(v *object.Volume) {
		v.Error, v.Copies = "read-only", []object.VolumeCopy{{Node: w.m.nodeID, Epoch: 1, Taken: 1}}
	})
	w.m.store.Write(t, func(tx *store.Tx) {
		n, _ := tx.Base().Nodes.Get("wrk1id")
		n = object.Copy(n)
		n.Description.Engine.Labels[labelspec.FailedDisk] = "/data is read-only"
		n.Description.Engine.Labels[labelspec.FailedVolumes] = labelspec.AllVolumes
		tx.Update(n)
	})
	if shown := w.do("GET /skep/volumes/pg/promotions?group=1", "", ""); !strings.Contains(shown, "because its disk on wrk1 has failed: /data is read-only") {
		t.Error(shown)
	}
}

func TestServices_WarnOnceOfAVolumeThatPreventsAFailover(t *testing.T) {
	w := newVolumeSwarm(t)
	const file = `
services:
  db: {image: 127.0.0.1:1/db, volumes: ["pg:/pg", "run:/run/db"]}
  web: {image: 127.0.0.1:1/web, volumes: ["media:/media", "run:/run/db:ro"]}
volumes:
  pg: {driver: skep, driver_opts: {copies: 2, failover: auto}}
  run: {driver: skep}
  media: {driver: skep, driver_opts: {copies: 1}}
`
	warns := func(request string, body any, want int) {
		t.Helper()
		if answer := w.do(request, body, ""); strings.Count(answer, "media --rm copies") != want {
			t.Errorf("want %d warnings: %s", want, answer)
		}
	}
	warns("POST /skep/stacks/shop/plan", api.StackRequest{Compose: file}, 1)
	for _, cause := range []string{", failover: auto", `, "run:/run/db:ro"`, ", driver_opts: {copies: 1}"} {
		warns("POST /skep/stacks/shop/plan", api.StackRequest{Compose: strings.Replace(file, cause, "", 1)}, 0)
	}
	warns("POST /services/create", withMounts("db", 1, swarmMount("pg", "copies=2", "failover=auto"), swarmMount("media", "copies=1")), 1)
	warns("POST /services/create", withMounts("other", 1, swarmMount("logs")), 0)
}

func TestVolumePromote_InARehearsalDoesNotAskToSwitchOffTheRealHome(t *testing.T) {
	w := newVolumeSwarm(t)
	w.do("POST /services/create", withMounts("db", 1, swarmMount("pg", "copies=2")), "")
	w.settle("pg", "wrk1id")
	w.set("pg", func(v *object.Volume) { v.Copies = []object.VolumeCopy{{Node: w.m.nodeID, Epoch: 1, Taken: 1}} })
	w.loseWorker()
	if shown := w.do("GET /skep/volumes/pg/promotions?group=1", "", ""); !strings.Contains(shown, `"Unreached":"wrk1"`) {
		t.Errorf("in the real swarm: %s", shown)
	}
	w.m.store.Write(t, func(tx *store.Tx) {
		c := object.Copy(tx.Base().Cluster())
		c.Rehearsal = 1
		tx.Update(c)
	})
	if shown := w.do("GET /skep/volumes/pg/promotions?group=1", "", ""); strings.Contains(shown, "Unreached") {
		t.Errorf("in a rehearsal: %s", shown)
	}
}
