package store_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func TestCountTasks_FollowsChangesAndRestores(t *testing.T) {
	const running, shutdown = swarm.TaskStateRunning, swarm.TaskStateShutdown
	in := func(id string, slot int, state, desired swarm.TaskState) *object.Task {
		t := &object.Task{ID: id, ServiceID: "s", Slot: slot, DesiredState: desired, Status: swarm.TaskStatus{State: state}}
		t.Version.Index = 1
		return t
	}
	db := storetest.New(t)
	first := db.Write(t, func(tx *store.Tx) {
		tx.Create(in("a", 3, running, running))
		tx.Create(in("b", 2, running, running))
		tx.Create(in("c", 1, swarm.TaskStateNew, running))
	})
	refused, accepted := store.Begin(first), store.Begin(first)
	refused.Update(in("c", 1, running, running))
	refused.Create(in("d", 4, swarm.TaskStateNew, running))
	refused.Delete(in("a", 3, running, running))
	refused.Create(in("b", 2, running, running))
	accepted.Update(in("b", 2, running, shutdown))
	accepted.Delete(in("c", 1, running, running))
	var entries []store.Entry
	for i, tx := range []*store.Tx{refused, accepted} {
		command, err := tx.Encode(time.Now())
		if err != nil {
			t.Fatal(err)
		}
		entries = append(entries, store.Entry{Index: uint64(2 + i), Command: command})
	}
	saved, restored := new(bytes.Buffer), store.New()
	if err := errors.Join(db.ApplyAll(entries)[1], db.Snapshot().Save(saved), restored.Restore(saved)); err != nil {
		t.Fatal(err)
	}
	got := []store.TaskCounts{first.CountTasks("s"), db.Snapshot().CountTasks("s"), restored.Snapshot().CountTasks("s")}
	last := store.TaskCounts{Running: 2, Desired: 1}
	if want := []store.TaskCounts{{Running: 2, Desired: 3}, last, last}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	for s, want := range map[*store.Snapshot]string{first: "1 2 [c]", db.Snapshot(): "0 2 [b]", restored.Snapshot(): "0 2 [b]"} {
		if got := fmt.Sprint(s.CountStates()[swarm.TaskStateNew], s.CountStates()[running], keys(s.Tasks.By(store.Unsettled, "s"))); got != want {
			t.Errorf("new, running and unsettled tasks: got %s, want %s", got, want)
		}
	}
	if got := keys(restored.Snapshot().Tasks.By(store.ByService, "s")); !slices.Equal(got, []string{"b", "a"}) {
		t.Errorf("the restored tasks are in the order %v, not that of their slots", got)
	}
}
