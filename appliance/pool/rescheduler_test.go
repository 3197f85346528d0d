package pool

import (
	"fmt"
	"testing"
	"time"

	"skep/admin/engine/poolapi"
	"skep/store"
	"skep/store/object"
)

func TestAgenda_GivesARecordOneStepAtATime(t *testing.T) {
	s, start := swarmOf(t, "a", "down"), time.Now()
	a := agenda{busy: map[string]bool{}, resting: map[string]time.Time{}}
	expect := func(at time.Duration, want string) {
		t.Helper()
		a.follow(s.Since(0))
		due, next := a.take(s.Snapshot(), start.Add(at))
		got := ""
		for _, rec := range due {
			got += rec.ID + " "
		}
		if !next.IsZero() {
			got += fmt.Sprint("next ", next.Sub(start))
		}
		if got != want {
			t.Errorf("after %s: got %q, want %q", at, got, want)
		}
	}
	expect(0, "") // no timer without records
	s.Write(t, func(tx *store.Tx) {
		tx.Create(&object.PoolContainer{ID: "lost", Request: []byte("{}"), Current: at("down", "x")})
		tx.Create(&object.PoolContainer{ID: "well", Request: []byte("{}"), Current: at("a", "y")})
	})
	expect(time.Second, "lost next 5s")
	expect(5*time.Second, "well next 10s")
	a.finish(outcome{id: "well"}, start.Add(5*time.Second))
	a.finish(outcome{id: "lost", failed: true}, start.Add(6*time.Second))
	expect(12*time.Second, "well next 16s")
	expect(16*time.Second, "lost next 17s")
}

func TestRecord_IsNotWrittenAgainWithoutChanges(t *testing.T) {
	s := swarmOf(t, "a")
	s.Write(t, func(tx *store.Tx) {
		tx.Create(&object.PoolContainer{ID: "id", Name: "box", Request: []byte("{}"), Role: "admin", Current: at("a", "1234"), Running: true})
	})
	state := s.Snapshot()
	stored, _ := state.PoolContainers.Get("id")
	rec := poolapi.RecordOf(stored)
	rec.Replaced = []object.Instance{}
	if err := rec.Save(t.Context(), s); err != nil || s.Snapshot().Index != state.Index {
		t.Errorf("a record without changes is written again: %v", err)
	}
}

func TestAgenda_FollowsTheRecords(t *testing.T) {
	s, a := swarmOf(t, "a", "down"), agenda{}
	a.follow(s.Since(0))
	for _, tt := range []struct {
		name    string
		change  func(*store.Tx)
		follows bool
		records int
	}{
		{name: "a new record", follows: true, records: 1, change: func(tx *store.Tx) {
			tx.Create(&object.PoolContainer{ID: "box", Request: []byte("{}")})
		}},
		{name: "an ordinary config", follows: false, records: 1, change: func(tx *store.Tx) {
			c := new(object.Config)
			c.ID, c.Spec.Name = "plain", "plain"
			tx.Create(c)
		}},
		{name: "a removed record", follows: true, records: 0, change: func(tx *store.Tx) {
			tx.Delete(tx.Base().Get(object.KindPoolContainer, "box"))
		}},
	} {
		before := s.Snapshot().Index
		s.Write(t, tt.change)
		if follows := a.follow(s.Since(before)); follows != tt.follows || len(a.records) != tt.records {
			t.Errorf("%s: follow reports %t, and has %d records", tt.name, follows, len(a.records))
		}
	}
}
