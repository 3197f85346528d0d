package dispatcher_test

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/dispatcher"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func TestRun_NodeThatMissesTheStartOfTheSwarmIsLateForEveryLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, store: storetest.New(t)}
		n := &object.Node{}
		n.ID, n.Status.State = "n1", swarm.NodeStateReady
		w.store.Write(t, func(tx *store.Tx) { tx.Create(n) })
		for _, outage := range []bool{true, false} {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			_ = dispatcher.New(dispatcher.Config{Store: w.store, Logger: slog.New(slog.DiscardHandler), Outage: func() bool { return outage }}).Run(ctx)
			cancel()
		}
		if got, want := w.node("n1").Status, (swarm.NodeStatus{State: swarm.NodeStateDown, Message: string(object.NodeLate)}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}
