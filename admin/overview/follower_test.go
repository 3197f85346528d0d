package overview_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/overview"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

// follow applies changes to the records of a client, and returns the services that were looked at.
func follow(f *overview.Follower, db *storetest.Local, has overview.Tables, now time.Time) string {
	ch := db.Since(f.Index())
	services := f.Follow(has, overview.Swarm{
		Snapshot: ch.Snapshot,
		Mode:     func(swarm.ServiceMode) string { return "" },
		Count:    func(*store.Snapshot, *object.Service) *swarm.ServiceStatus { return new(swarm.ServiceStatus) },
		UpToDate: func(*object.Task) bool { return true },
	}, ch, now)
	for name, table := range has {
		if maps.DeleteFunc(table, func(_ string, record any) bool { return record == nil }); len(table) == 0 {
			delete(has, name)
		}
	}
	slices.Sort(services)
	return strings.Join(services, " ")
}

func TestFollower_LooksAtWhatChanged(t *testing.T) {
	db, now := storetest.New(t), time.Now()
	var f overview.Follower
	has := overview.Tables{}
	for i, step := range []struct {
		looksAt string
		change  func(tx *store.Tx)
	}{
		{"a b", func(tx *store.Tx) {
			for _, id := range []string{"a", "b"} {
				tx.Create(&object.Node{Node: swarm.Node{ID: id}})
				tx.Create(&object.Service{Service: swarm.Service{ID: id, Spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Name: id}}}})
				tx.Create(&object.Revision{ServiceID: id, Spec: swarm.TaskSpec{Resources: &swarm.ResourceRequirements{Reservations: &swarm.Resources{NanoCPUs: 1}}}})
				tx.Create(&object.Task{ID: id, ServiceID: id, NodeID: id, SpecVersion: swarm.Version{Index: 1}})
			}
		}},
		{"a", func(tx *store.Tx) {
			task := tx.Base().Get(object.KindTask, "a").Clone().(*object.Task)
			task.Status = swarm.TaskStatus{State: swarm.TaskStateFailed, Timestamp: now}
			tx.Update(task)
		}},
		{"", func(*store.Tx) { now = now.Add(time.Second) }},
		{"a", func(*store.Tx) { now = now.Add(time.Minute) }},
		{"b", func(tx *store.Tx) {
			n := tx.Base().Get(object.KindNode, "b").Clone().(*object.Node)
			n.Status.State = swarm.NodeStateDown
			tx.Update(n)
		}},
		{"b", func(tx *store.Tx) { tx.Delete(tx.Base().Get(object.KindService, "b")) }},
		{"b", func(tx *store.Tx) { tx.Delete(tx.Base().Get(object.KindTask, "b")) }},
		{"", func(tx *store.Tx) { tx.Delete(tx.Base().Get(object.KindNode, "b")) }},
	} {
		db.Write(t, step.change)
		if got := follow(&f, db, has, now); got != step.looksAt {
			t.Errorf("step %d looks at %q, want %q", i, got, step.looksAt)
		}
		want := overview.Tables{}
		follow(new(overview.Follower), db, want, now)
		if diff := cmp.Diff(want, has); diff != "" {
			t.Fatalf("step %d: -a new client +this one\n%s", i, diff)
		}
	}
}
