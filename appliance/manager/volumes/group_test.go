package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire/volumerpc"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/storetest"
)

// twoVolumes is a world in which a task on a mounts pg and wal.
type twoVolumes struct {
	pg, wal object.Volume
	// nodes is that of world.
	nodes map[string]string
	// vacant names the volumes whose homes have only a socket, and empty one that has nothing.
	vacant, empty string
	// ran is for how long the task has run.
	ran time.Duration
	// uploaded is the version of a folder that the home of pg has unchanged, and spec changes the service.
	uploaded string
	reowned  bool
	spec     func(*swarm.ServiceSpec)
	// results are those of the background requests.
	results map[bgKey]bgResult
}

// settle decides until nothing changes. The disks have what the records said at first.
func (g twoVolumes) settle(t *testing.T) *pass {
	t.Helper()
	s, d, w := storetest.New(t), newDisks(), world{nodes: g.nodes}
	g.pg.ID, g.pg.Name, g.wal.ID, g.wal.Name = "id", "pg", "wal", cmp.Or(g.wal.Name, "wal")
	s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat}) })
	s.Write(t, func(tx *store.Tx) {
		has := map[string][]volumerpc.Held{}
		for _, v := range []*object.Volume{&g.pg, &g.wal} {
			v.Home, v.Epoch = cmp.Or(v.Home, "a"), 2
			tx.Create(v)
			hasSocket := strings.Contains(g.vacant, v.Name)
			has[v.Home] = append(has[v.Home], volumerpc.Held{
				Ref: refOf(v), Role: volumerpc.Home, Vacant: hasSocket || v.Name == g.empty, HasSocket: hasSocket, Uploaded: g.uploaded, Reowned: g.reowned,
			})
			for _, c := range v.Copies {
				has[c.Node] = append(has[c.Node], volumerpc.Held{Ref: refOf(v), Role: volumerpc.Copy, Taken: c.Taken})
			}
		}
		for _, id := range []string{"a", "b", "c"} {
			n := w.node(id)
			tx.Create(n)
			if g.nodes[id] != "down" {
				d.put(id, nodeInventory{Inventory: volumerpc.Inventory{Held: has[id], Free: 1 << 30}, began: 100, at: noon})
			}
		}
	})
	service(func(spec *swarm.ServiceSpec) {
		c := spec.TaskTemplate.ContainerSpec
		c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeVolume, Source: g.wal.Name, Target: "/wal"})
		if g.spec != nil {
			g.spec(spec)
		}
	}, swarm.TaskStateRunning)(t, s)
	s.Write(t, func(tx *store.Tx) {
		task, _ := tx.Base().Tasks.Get("t0")
		task = object.Copy(task)
		task.RunningSince = ago(cmp.Or(g.ran, time.Hour))
		tx.Update(task)
	})
	for range 5 {
		r := newPass(s.Snapshot(), d, noon)
		r.results = forRevision(r, g.results)
		tx := r.decide()
		if tx.Empty() {
			return r
		}
		if _, err := s.Propose(t.Context(), tx); err != nil {
			t.Fatal(err)
		}
	}
	t.Fatal("the decisions do not end")
	return nil
}

func copiedTo(node string, age time.Duration, err string) []object.VolumeCopy {
	return []object.VolumeCopy{{Node: node, Epoch: 2, Taken: ago(age), Tried: ago(age), Error: err}}
}

func TestPass_AGroupIsCopiedTogether(t *testing.T) {
	asks := func(copies []object.VolumeCopy) object.Volume {
		return object.Volume{Options: map[string]string{"copies": "2", "every": "2m"}, Copies: copies}
	}
	has := func(copies []object.VolumeCopy) object.Volume { return object.Volume{Copies: copies} }
	const fresh, due = time.Minute, 3 * time.Minute
	for name, c := range map[string]struct {
		twoVolumes
		// want has the syncs that are due, as the node and the volumes.
		want string
	}{
		"none asks for copies":         {twoVolumes{}, ""},
		"the first asks":               {twoVolumes{pg: asks(nil)}, "b[id wal]"},
		"the second asks":              {twoVolumes{wal: asks(nil)}, "b[id wal]"},
		"a new one joins the copy":     {twoVolumes{pg: asks(copiedTo("c", due, ""))}, "c[id]c[wal]"},
		"both are fresh":               {twoVolumes{pg: asks(copiedTo("b", fresh, "")), wal: has(copiedTo("b", fresh, ""))}, ""},
		"both are due":                 {twoVolumes{pg: asks(copiedTo("b", due, "")), wal: has(copiedTo("b", due, ""))}, "b[id wal]"},
		"their instants differ":        {twoVolumes{pg: asks(copiedTo("b", fresh, "")), wal: has(copiedTo("b", fresh+1, ""))}, "b[id wal]"},
		"they have just come apart":    {twoVolumes{pg: asks(copiedTo("b", 3*time.Second, "")), wal: has(copiedTo("b", 4*time.Second, ""))}, "b[id wal]"},
		"one has just failed":          {twoVolumes{pg: asks(copiedTo("b", 3*time.Second, "")), wal: has(copiedTo("b", 4*time.Second, "no"))}, ""},
		"a failure is retried for all": {twoVolumes{pg: asks(copiedTo("b", due, "no")), wal: has(copiedTo("b", due, "no"))}, "b[id wal]"},
		"a lasting one is left alone":  {twoVolumes{pg: asks(copiedTo("b", due, "")), wal: has(copiedTo("b", time.Hour, "no"))}, "b[id]b[wal]"},
		"one says copies: 1":           {twoVolumes{pg: asks(nil), wal: object.Volume{Options: map[string]string{"copies": "1"}, Copies: copiedTo("c", time.Hour, "")}}, "b[id]"},
	} {
		got := ""
		for _, s := range c.settle(t).steps() {
			got += fmt.Sprint(s.node, s.ids())
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// syncRecorder is a swarm that notes the syncs which it is asked for, and fails that of one volume.
type syncRecorder struct {
	volumerpc.Nodes
	fails, asked string
}

func (n *syncRecorder) Copy(_ context.Context, r volumerpc.SyncRequest, _ volumerpc.Progress) (volumerpc.Result, error) {
	n.asked += fmt.Sprintf("%s with %d at %d; ", r.Name, len(r.With), r.At)
	if r.Name == n.fails {
		return volumerpc.Result{}, errors.New("no room")
	}
	return volumerpc.Result{Taken: 7}, nil
}

func TestRefresh_TheFirstSyncTakesAllSnapshots(t *testing.T) {
	const both = "pg with 1 at 0; wal with 0 at 7; "
	for fails, want := range map[string]string{
		"":    both + `7 "" 7 "" `,
		"wal": both + `7 "" 0 "no room" `,
		"pg":  `pg with 1 at 0; 0 "no room" 0 "volume pg: no room" `,
	} {
		r := twoVolumes{pg: object.Volume{Options: map[string]string{"copies": "2"}}}.settle(t)
		s, nodes := r.steps()[0], &syncRecorder{fails: fails}
		e, _ := (&job{step: s, nodes: nodes, snap: r.snap, v: r.byID["id"], batch: r.volumesOf(s)}).perform(t.Context())
		got := nodes.asked
		for _, v := range r.volumesOf(s) {
			e(v, noon)
			got += fmt.Sprintf("%d %q ", v.Copies[0].Taken, v.Copies[0].Error)
		}
		if got != want {
			t.Errorf("if %q fails: got %s, want %s", fails, got, want)
		}
	}
}

func TestPass_OnlyVacantVolumesLeaveALostNode(t *testing.T) {
	for name, c := range map[string]struct {
		twoVolumes
		want bool
	}{
		"neither has data":          {twoVolumes{vacant: "pg wal"}, true},
		"both have":                 {twoVolumes{wal: object.Volume{Vacant: ago(time.Minute)}}, false},
		"the task has just started": {twoVolumes{vacant: "pg wal", ran: time.Second}, false},
		"defaults do not count":     {twoVolumes{vacant: "pg wal", pg: object.Volume{Defaults: object.VolumeDefaults{New: true, DataSince: 1}, Copies: []object.VolumeCopy{{Node: "b"}}}}, true},
		"a user wants copies":       {twoVolumes{vacant: "pg wal", pg: object.Volume{Options: map[string]string{"copies": "2"}}}, false},
	} {
		for _, v := range c.settle(t).drafts {
			if (v.Vacant > 0) != c.want {
				t.Errorf("%s: volume %s is vacant since %d", name, v.Name, v.Vacant)
			}
		}
	}
	// The home went down an hour ago.
	recent, stale := object.Volume{Vacant: ago(time.Hour + time.Minute)}, object.Volume{Vacant: ago(2 * time.Hour)}
	for name, c := range map[string]struct {
		pg, wal object.Volume
		want    string
	}{
		"both were vacant": {pg: recent, wal: recent, want: "b/3 new; activate on b; activate on b"},
		"one was not":      {pg: recent, want: "a/2"},
		"it was long ago":  {pg: stale, wal: stale, want: "a/2"},
	} {
		if got := describe(twoVolumes{pg: c.pg, wal: c.wal, nodes: map[string]string{"a": "down"}}.settle(t)); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestPass_AnEmptyVolumeIsVacantOnlyIfNobodyHasNamedIt(t *testing.T) {
	for name, want := range map[string]bool{"redis": false, "shop_anonymous": false, object.AnonymousName("db", "/wal"): true} {
		got := twoVolumes{wal: object.Volume{Name: name}, vacant: "pg", empty: name}.settle(t).byID["wal"].Vacant
		if (got > 0) != want || got == 0 {
			t.Errorf("volume %s is vacant since %d", name, got)
		}
	}
}

func TestPass_AnEmptyStartClearsItsNodeFirst(t *testing.T) {
	for disks, want := range map[string]string{"a:copy/1": "set aside on a", "a:home/1": "set aside on a", "a:part/1": "delete on a", "": "activate on a"} {
		w := world{v: object.Volume{Origin: object.OriginNew, Chosen: 1}, disks: disks}
		if got := w.settle(t); got != "a/2 new; "+want {
			t.Errorf("with %q: got %q", disks, got)
		}
	}
}

func TestSyncDue_TheEmptyCopyOfANewVolumeDoesNotWaitTheInterval(t *testing.T) {
	r := twoVolumes{pg: object.Volume{Options: map[string]string{"copies": "2"}}}.settle(t)
	for name, c := range map[string]struct {
		age, tried time.Duration
		files      int64
		moved      bool
		want       bool
	}{
		"empty and new":           {age: 35 * time.Second, tried: 31 * time.Second, want: true},
		"new, and left by a move": {age: 35 * time.Second, tried: 31 * time.Second, moved: true, want: true},
		"empty, and just tried":   {age: 35 * time.Second, tried: 5 * time.Second},
		"empty for a long time":   {age: time.Hour, tried: 4 * time.Minute},
		"new, but has some files": {age: 35 * time.Second, tried: 31 * time.Second, files: 1},
	} {
		v := object.Copy(r.byID["id"])
		v.CreatedAt = noon.Add(-c.age)
		standby := &object.VolumeCopy{Epoch: v.Epoch, Taken: ago(c.tried), Tried: ago(c.tried), Measured: !c.moved, Files: c.files}
		if got := r.copier.syncDue(v, standby); got != c.want {
			t.Errorf("%s: a sync is due: %v", name, got)
		}
	}
}

func TestPass_VolumesThatNeedNoProtectionLeaveALostNode(t *testing.T) {
	copied := object.Volume{Copies: []object.VolumeCopy{{Node: "c", Epoch: 2, Taken: ago(2 * time.Hour)}}}
	for listed, want := range map[string]string{"pg": "a  a ", "pg,wal": "c copy c new"} {
		label := func(spec *swarm.ServiceSpec) { spec.Labels = map[string]string{labelspec.Anywhere: listed} }
		r := twoVolumes{pg: object.Copy(copied), spec: label, nodes: map[string]string{"a": "down"}}.settle(t)
		pg, wal := r.byID["id"], r.byID["wal"]
		if got := fmt.Sprintf("%s %s %s %s", pg.Home, pg.Origin, wal.Home, wal.Origin); got != want {
			t.Errorf("with %s listed: got %q, want %q", listed, got, want)
		}
	}
}

func TestPass_AVolumeLeavesANodeThatItsConstraintsExclude(t *testing.T) {
	pinned := func(spec *swarm.ServiceSpec) {
		spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.id==c"}}
	}
	for _, v := range (twoVolumes{spec: pinned}).settle(t).drafts {
		if v.Move == nil || v.Move.To != "c" {
			t.Errorf("volume %s has the move %+v, and the error %q", v.Name, v.Move, v.MoveError)
		}
	}
}
