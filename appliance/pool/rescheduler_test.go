package pool

import (
	"context"
	"errors"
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
		store.PutPoolRecord(tx, &object.PoolContainer{ID: "lost", Request: []byte("{}"), Current: at("down", "x")})
		store.PutPoolRecord(tx, &object.PoolContainer{ID: "well", Request: []byte("{}"), Current: at("a", "y")})
	})
	expect(time.Second, "lost next 5s")
	expect(5*time.Second, "well next 10s")
	a.finish(outcome{id: "well"}, start.Add(5*time.Second))
	a.finish(outcome{id: "lost", failed: true}, start.Add(6*time.Second))
	expect(12*time.Second, "well next 16s")
	expect(16*time.Second, "lost next 17s")
}

func TestReschedule_MovesRecordsOutOfConfigsWhenTheLevelIsRaised(t *testing.T) {
	p, _ := newPool(t, "")
	s := must(p.cfg.API.Swarm.Store(t.Context()))
	write := func(do func(*store.Tx)) {
		tx := store.Begin(s.Snapshot())
		do(tx)
		must(s.Propose(t.Context(), tx))
	}
	write(func(tx *store.Tx) {
		store.PutPoolRecord(tx, &object.PoolContainer{ID: "id", Name: "box", Request: []byte("{}"), Role: "admin", Current: at("a", "1234"), Running: true})
	})
	write(func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat}) })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	ended := make(chan error)
	go func() { ended <- p.Reschedule(ctx, s) }()
	for ch := s.Since(0); ch.Snapshot.PoolContainers.Len() == 0 && ctx.Err() == nil; ch = s.Since(0) {
		_ = wait(ctx, ch.Changed, nil, time.Time{})
	}
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("the loop ended with %v", err)
	}
	state := s.Snapshot()
	rec := poolapi.RecordOf(state.PoolRecord("id"))
	if state.Configs.Len() != 0 || rec == nil || rec.Current != at("a", "1234") {
		t.Fatalf("%d configs, and the record %+v", state.Configs.Len(), rec)
	}
	rec.Replaced = []object.Instance{}
	if err := rec.Save(t.Context(), s); err != nil || s.Snapshot().Index != state.Index {
		t.Errorf("a record without changes is written again: %v", err)
	}
}

func TestAgenda_FollowsOnlyTheConfigsThatAreRecords(t *testing.T) {
	s, a := swarmOf(t, "a", "down"), agenda{}
	a.follow(s.Since(0))
	for _, tt := range []struct {
		name    string
		change  func(*store.Tx)
		follows bool
		records int
	}{
		{name: "a new record", follows: true, records: 1, change: func(tx *store.Tx) {
			store.PutPoolRecord(tx, &object.PoolContainer{ID: "box", Request: []byte("{}")})
		}},
		{name: "an ordinary config", follows: false, records: 1, change: func(tx *store.Tx) {
			c := new(object.Config)
			c.ID, c.Spec.Name = "plain", "plain"
			tx.Create(c)
		}},
		{name: "a removed record", follows: true, records: 0, change: func(tx *store.Tx) {
			store.DeletePoolRecord(tx, tx.Base().PoolRecord("box"))
		}},
	} {
		before := s.Snapshot().Index
		s.Write(t, tt.change)
		if follows := a.follow(s.Since(before)); follows != tt.follows || len(a.records) != tt.records {
			t.Errorf("%s: follow reports %t, and has %d records", tt.name, follows, len(a.records))
		}
	}
}
