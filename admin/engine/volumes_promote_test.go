package engine_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine"
	"skep/admin/engine/volumeapi"
	"skep/store"
	"skep/store/object"
	"skep/store/volumes"
)

// unevenGroup has a task that runs on wrk1, whose volumes pg and wal are in doubt. Their standby is node1, where pg is
// one sync ahead, so a promotion takes it back to the instant 10.
type unevenGroup struct {
	*volumeSwarm

	dirs []volumes.DataDir
	// afterBuild returns the result of a request that has built a state.
	afterBuild func() error
	built      []string
}

func newUnevenGroup(t *testing.T) *unevenGroup {
	t.Helper()
	g := &unevenGroup{afterBuild: func() error { return nil }}
	g.volumeSwarm = newVolumeSwarm(t, func(c *engine.Config) {
		c.PrepareDataDir = g.prepare
		c.VolumeDataDirs = func(_ context.Context, node string, _ volumeapi.Measured) ([]volumes.DataDir, error) {
			return slices.DeleteFunc(slices.Clone(g.dirs), func(d volumes.DataDir) bool { return d.Node != node }), nil
		}
	})
	g.put(withMounts("db", 1, swarmMount("pg", "copies=2"), swarmMount("wal", "copies=2")), "")
	task := &object.Task{ID: "task1", NodeID: "wrk1id", Slot: 1, DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateRunning}}
	for _, name := range []string{"pg", "wal"} {
		g.settle(name, "wrk1id")
		g.set(name, func(v *object.Volume) {
			v.Error, v.Doubt = "its data is not the newest", object.DoubtBehind
			v.Copies = []object.VolumeCopy{{Node: g.m.nodeID, Epoch: 1, Taken: 10}}
		})
		id := g.record(name).ID
		task.Volumes = append(task.Volumes, object.TaskVolume{ID: id, Epoch: 1})
		g.dirs = append(g.dirs, volumes.DataDir{Node: g.m.nodeID, Key: name, Role: volumes.Copy, ID: id, Name: name, Epoch: 1, Whole: true, Taken: 10})
	}
	g.m.store.Write(t, func(tx *store.Tx) {
		svc, _ := tx.Base().Services.Find("db")
		task.ServiceID, task.SpecVersion = svc.ID, svc.SpecVersion
		tx.Create(task)
	})
	g.sync(0)
	return g
}

// sync refreshes the copy dirs[i].
func (g *unevenGroup) sync(i int) {
	state := g.dirs[i]
	state.Role, state.Key = volumes.Earlier, fmt.Sprint(state.ID, "@", state.Taken)
	g.dirs[i].Taken++
	g.dirs = append(g.dirs, state)
}

func (g *unevenGroup) stopsTask() bool {
	s := g.m.store.Snapshot()
	task, _ := s.Tasks.Get("task1")
	return volumes.MustStop(s, task)
}

func (g *unevenGroup) prepare(_ context.Context, _, key, _, _ string) (string, error) {
	if g.stopsTask() {
		g.t.Error("the task is stopped before the build")
	}
	d := &g.dirs[slices.IndexFunc(g.dirs, func(d volumes.DataDir) bool { return d.Key == key })]
	if d.Role == volumes.Aside {
		return key, nil
	}
	d.Role = volumes.Aside
	g.built = append(g.built, d.Name)
	return key, g.afterBuild()
}

func (g *unevenGroup) promote(refusal string) {
	g.t.Helper()
	g.do("POST /skep/volumes/pg/promote", g.do("GET /skep/volumes/pg/promotions?group=1", "", ""), refusal)
}

func (g *unevenGroup) wantBuiltAndPromoted(names ...string) {
	g.t.Helper()
	if !slices.Equal(g.built, names) || !g.stopsTask() {
		g.t.Errorf("%q were built first, want %q; the task stops: %t", g.built, names, g.stopsTask())
	}
	for _, name := range names {
		if v := g.record(name); v.Source != v.ID+"@10" {
			g.t.Errorf("%s goes on from %s %q, want the common instant", name, v.Origin, v.Source)
		}
	}
}

func TestPromote_BuildsTheCommonInstantBeforeTheTaskStops(t *testing.T) {
	g := newUnevenGroup(t)
	g.promote("")
	g.wantBuiltAndPromoted("pg")
}

func TestPromote_ThatIsInterruptedChangesNothingAndCanBeRepeated(t *testing.T) {
	g := newUnevenGroup(t)
	g.afterBuild = func() error { return errors.New("connection lost") }
	g.promote("volume pg is unchanged")
	g.promote("")
	g.wantBuiltAndPromoted("pg")
}

func TestPromote_KeepsItsInstantIfASyncArrivesDuringTheBuild(t *testing.T) {
	g := newUnevenGroup(t)
	g.afterBuild = func() error { g.sync(1); return nil }
	g.promote("")
	g.wantBuiltAndPromoted("pg", "wal")
}

func TestPromote_IsRefusedIfItsInstantIsGoneAfterTheBuild(t *testing.T) {
	g := newUnevenGroup(t)
	g.afterBuild = func() error { g.dirs[1].Taken++; return nil }
	g.promote("volume wal is unchanged")
}

func TestPromote_OfADeadHomeLeavesTheBuildToTheActivation(t *testing.T) {
	g := newUnevenGroup(t)
	g.loseWorker()
	g.promote("")
	g.wantBuiltAndPromoted()
}
