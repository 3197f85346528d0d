package manager_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/storetest"
)

func TestRun_RaisesAWeekAfterTheLastManagerWasUpdated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const next = object.CurrentFormat + 1
		updated := map[string]string{labelspec.Format: fmt.Sprint(next)}
		s := storetest.New(t)
		s.Write(t, func(tx *store.Tx) {
			tx.Create(&object.Cluster{ID: "swarm"})
			for id, role := range map[string]swarm.NodeRole{"m1": swarm.NodeRoleManager, "m2": swarm.NodeRoleManager, "w1": swarm.NodeRoleWorker} {
				n := new(object.Node)
				n.ID, n.Spec.Role, n.Status.State = id, role, swarm.NodeStateReady
				tx.Create(n)
			}
		})
		report := func(id string, labels map[string]string) {
			s.Write(t, func(tx *store.Tx) {
				n := tx.Base().Get(object.KindNode, id).Clone().(*object.Node)
				n.Description.Engine.Labels = labels
				tx.Update(n)
			})
		}
		after := func(d time.Duration, want object.Format, why string) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			if got := s.Snapshot().Cluster().Level(); got != want {
				t.Fatalf("%s: level %d, want %d", why, got, want)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- manager.RaiseLevel(ctx, s, next, slog.New(slog.DiscardHandler)) }()

		report("m1", updated)
		after(2*manager.LevelProbation, object.BaseFormat, "one manager is old")
		report("m2", updated)
		after(manager.LevelProbation-time.Hour, object.BaseFormat, "the week is not over")
		report("m2", nil)
		after(time.Minute, object.BaseFormat, "a manager went back")
		report("m2", updated)
		after(manager.LevelProbation-time.Hour, object.BaseFormat, "the week began again")
		after(time.Hour, next, "only a worker is old")
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}
