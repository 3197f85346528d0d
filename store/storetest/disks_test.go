package storetest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"skep/store"
	"skep/store/object"
	"skep/store/replica"
	"skep/store/storetest"
)

func propose(t *testing.T, m *replica.Member, plan func(*store.Tx)) error {
	t.Helper()
	tx := store.Begin(m.Snapshot())
	plan(tx)
	_, err := m.Propose(t.Context(), tx)
	return err
}

func newTask(tx *store.Tx) { tx.Create(&object.Task{ID: fmt.Sprint(time.Now().UnixNano())}) }

// awaitChange fails the test unless a member takes a change in time.
func awaitChange(t *testing.T, m *replica.Member, limit time.Duration) {
	t.Helper()
	for end := time.Now().Add(limit); propose(t, m, newTask) != nil; <-time.After(100 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("no change is taken within %v", limit)
		}
	}
}

func TestGroup_ServesWithAMemberThatMissedTheLossAndReturnOfItsVote(t *testing.T) {
	storetest.Bubble(t, func(t *testing.T) {
		t.Helper()
		c := storetest.NewCluster(t, storetest.Config{Size: 3, Direct: true})
		lead := c.Leader()
		away, other := (lead+1)%3, (lead+2)%3
		c.Crash(away)
		if err := c.Member(lead).DemoteVoter(t.Context(), c.Name(away)); err != nil {
			t.Fatal(err)
		}
		if err := c.Member(lead).AddVoter(t.Context(), c.Name(away), c.Name(away)); err != nil {
			t.Fatal(err)
		}
		c.Crash(other)
		c.Restart(lead) // it forgets what is committed
		c.Start(away)
		awaitChange(t, c.Member(lead), 10*time.Second)
	})
}

func TestGroup_ElectsALeaderOnSlowDisks(t *testing.T) {
	const ms = time.Millisecond
	for _, writes := range [][]time.Duration{
		{500 * ms, 500 * ms, 500 * ms},
		{0, 1000 * ms, 1000 * ms},
		{1000 * ms, 1000 * ms, 1000 * ms, 1000 * ms, 1000 * ms},
		{2000 * ms, 2000 * ms, 2000 * ms},
	} {
		t.Run(fmt.Sprint(writes), func(t *testing.T) {
			storetest.Bubble(t, func(t *testing.T) {
				t.Helper()
				c := storetest.NewCluster(t, storetest.Config{Size: len(writes), Direct: true})
				c.Leader()
				for i, d := range writes {
					c.Disk(i).Slow(d)
					c.Restart(i)
				}
				slow := c.Member(1)
				awaitChange(t, slow, 60*writes[1])
				<-time.After(time.Minute)
				if got := slow.SlowDisk(); got != writes[1] {
					t.Errorf("an idle member reports writes of %v", got)
				}
				c.Mend()
				<-time.After(10 * time.Second)
				if got := slow.SlowDisk(); got != 0 {
					t.Errorf("a mended disk is reported with writes of %v", got)
				}
			})
		})
	}
}

func TestGroup_OnFullDisksTakesAllButGrowth(t *testing.T) {
	storetest.Bubble(t, func(t *testing.T) {
		t.Helper()
		c := storetest.NewCluster(t, storetest.Config{Size: 3, Direct: true})
		m := c.Member((c.Leader() + 1) % 3)
		config := func(id string) func(*store.Tx) {
			return func(tx *store.Tx) {
				o := new(object.Config)
				o.ID, o.Spec.Name = id, id
				tx.Create(o)
			}
		}
		if err := propose(t, m, config("old")); err != nil {
			t.Fatal(err)
		}
		for i := range c.Size() {
			c.Disk(i).Fill()
		}
		<-time.After(time.Minute)
		if err := propose(t, m, config("new")); !errdefs.IsResourceExhausted(err) {
			t.Errorf("a new config: %v", err)
		}
		if err := propose(t, m, newTask); err != nil {
			t.Errorf("a new task: %v", err)
		}
		old, _ := m.Snapshot().Configs.Get("old")
		if err := propose(t, m, func(tx *store.Tx) { tx.Delete(old) }); err != nil {
			t.Errorf("a removal: %v", err)
		}
	})
}
