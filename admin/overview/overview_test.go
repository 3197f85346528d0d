package overview

import (
	"context"
	"maps"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func TestChanges_HasOnlyWhatDiffers(t *testing.T) {
	last := Tables{"a": {"same": []int{1}, "other": 1, "gone": 1}, "b": {"gone": 1}, "c": {"same": 1}}
	next := Tables{"a": {"same": []int{1}, "other": 2, "new": 1}, "c": {"same": 1}}
	if diff := cmp.Diff(Tables{"a": {"other": 2, "new": 1, "gone": nil}, "b": {"gone": nil}}, Changes(last, next)); diff != "" {
		t.Error(diff)
	}
}

func TestTasks_KeepTheLastFailureOfASlotForAMinute(t *testing.T) {
	now := time.Now()
	s := Swarm{UpToDate: func(*object.Task) bool { return true }, Snapshot: storetest.New(t).Write(t, func(tx *store.Tx) {
		add := func(id string, slot int, state swarm.TaskState, age time.Duration) {
			tx.Create(&object.Task{ID: id, ServiceID: "web", Slot: slot, Status: swarm.TaskStatus{State: state, Timestamp: now.Add(-age)}})
		}
		add("runs", 1, swarm.TaskStateRunning, time.Hour)
		add("last", 1, swarm.TaskStateFailed, time.Second)
		add("previous", 1, swarm.TaskStateFailed, 9*time.Second)
		add("old", 2, swarm.TaskStateFailed, 2*time.Minute)
		add("stopped", 3, swarm.TaskStateShutdown, 0)
	})}
	table, _ := s.currentTasks("web", now)
	if got := slices.Sorted(maps.Keys(table)); !slices.Equal(got, []string{"last", "runs"}) || len(s.History("web")) != 4 {
		t.Errorf("current tasks %v, history %v", got, s.History("web"))
	}
}

func TestLoad_CountsNeitherIowaitNorCaches(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{
		"stat":    {Data: []byte("cpu  300 0 100 600 200 0 0 0 0 0\n")},
		"meminfo": {Data: []byte("MemTotal: 1000 kB\nMemFree: 100 kB\nMemAvailable: 600 kB\n")},
	}); err != nil {
		t.Fatal(err)
	}
	s, err := readSample(dir)
	if got := s.since(sample{busy: 1, idle: 1}); err != nil || got != (Load{CPUPercent: 30, MemoryBytes: 400 << 10}) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestLoads_AreSharedAndNeverOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Loads
		var requests atomic.Int32
		for range 3 {
			l.Refresh(t.Context(), []string{"well", "silent"}, func(ctx context.Context, node string) (Load, error) {
				if requests.Add(1); node == "silent" {
					<-ctx.Done()
				}
				return Load{CPUPercent: 7}, ctx.Err()
			})
		}
		if !cmp.Equal(l.Table(), Table{"well": Load{CPUPercent: 7}}) || requests.Load() != 2 {
			t.Errorf("%v after %d requests", l.Table(), requests.Load())
		}
		if time.Sleep(time.Minute); l.Table() != nil {
			t.Errorf("a minute later: %v", l.Table())
		}
	})
}

func TestRecords_CountNoTaskOfAnUnknownNodeAsRunning(t *testing.T) {
	since := time.Now().Add(-time.Minute)
	n, web := new(object.Node), new(object.Service)
	n.ID, n.Status.State, n.StateSince, web.ID = "n", swarm.NodeStateUnknown, since.UnixNano(), "web"
	task := &object.Task{ID: "t", ServiceID: "web", NodeID: "n", Slot: 1, DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateRunning}}
	s := Swarm{
		Snapshot: storetest.New(t).Write(t, func(tx *store.Tx) { tx.Create(n); tx.Create(task) }),
		UpToDate: func(*object.Task) bool { return true }, Mode: func(swarm.ServiceMode) string { return "" },
		Count: func(*store.Snapshot, *object.Service) *swarm.ServiceStatus {
			return &swarm.ServiceStatus{RunningTasks: 1}
		},
	}
	if r := s.service(web); r.RunningTasks != 0 || r.UnknownTasks != 1 {
		t.Errorf("the service is %+v", r)
	}
	if r := s.task(task); r.State != "unknown" || r.Since != since.Unix() {
		t.Errorf("the task is %+v", r)
	}
}

func TestRecords_AreUnknownWithoutALeader(t *testing.T) {
	s := Swarm{Stale: true, UpToDate: func(*object.Task) bool { return true }, Snapshot: store.New().Snapshot()}
	n := new(object.Node)
	n.Status.State, n.ManagerStatus = swarm.NodeStateReady, &swarm.ManagerStatus{Leader: true, Reachability: swarm.ReachabilityReachable}
	if r := s.node(n); r.State != swarm.NodeStateUnknown || r.Manager.Leader || r.Manager.Reachability != swarm.ReachabilityUnknown {
		t.Errorf("the node is %+v, the manager %+v", r, r.Manager)
	}
	running := &object.Task{NodeID: "n", DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateRunning}}
	if r := s.task(running); r.State != "unknown" {
		t.Errorf("the task is %+v", r)
	}
}
