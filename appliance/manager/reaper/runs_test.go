package reaper_test

import (
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/appliance/manager/reaper"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/storetest"
)

func TestRuns_GoWhenNoManagerWritesThem(t *testing.T) {
	const name = labelspec.RunPrefix + "web"
	s, plan, now := storetest.New(t), reaper.Runs{}, time.Now()
	s.Write(t, func(tx *store.Tx) {
		for _, each := range []string{name, "labelled-by-a-user"} {
			store.CreateService(tx, swarm.ServiceSpec{Annotations: swarm.Annotations{Name: each, Labels: map[string]string{labelspec.Run: "web"}}}, nil)
		}
	})
	var after uint64
	step := func(what string, later time.Duration, services int) {
		t.Helper()
		ch := s.Since(after)
		after, now = ch.Snapshot.Index, now.Add(later)
		c, next := plan.Plan(nil, ch, now)
		if err := loop.Write(t.Context(), s, ch.Snapshot, c, 10); err != nil {
			t.Fatal(err)
		}
		if got := s.Snapshot().Services.Len(); got != services || next.After(now) != (services == 2) {
			t.Fatalf("%s: %d services, want %d; the next look is at %v", what, got, services, next)
		}
	}
	const almost = labelspec.RunLease - time.Second
	step("new", 0, 2)
	s.Write(t, func(tx *store.Tx) {
		run, _ := tx.Base().Services.Find(name)
		tx.Update(object.Copy(run))
	})
	step("renewed", almost, 2)
	step("within the new lease", almost, 2)
	plan, after = reaper.Runs{}, 0
	step("a new leader", almost, 2)
	step("expired", labelspec.RunLease, 1)
}
