package volumehost_test

import (
	"context"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/store/object"
	rules "skep/store/volumes"
)

func TestClone_DelaysNoRoundAndItsStateIsNotThinnedAway(t *testing.T) {
	c, a, b := pair(t)
	for _, text := range []string{"first", "right", "wrong"} {
		a.put(t, text)
		must(t, copyTo(t, c, volumerpc.Instant))
	}
	b.host.AwaitBase("id1")
	var state rules.Piece
	for _, p := range b.host.Pieces(t.Context(), volumerpc.Measure{}) { // a user's listing would keep all states
		if p.Role == rules.Earlier {
			state = p
		}
	}
	clone := volumerpc.Ref{ID: "id2", Name: "before", Epoch: 1}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	key, err := b.host.CloneAfter(ctx, state.Key, clone, func() {
		for _, text := range []string{"later", "newer", "final"} {
			a.put(t, text)
			_, err := c.Copy(ctx, round(1, "a", "b", volumerpc.Instant), nil)
			must(t, err)
			b.copyHas(t, text)
		}
	})
	must(t, err, c.Activate(ctx, "b", clone, volumerpc.Source{Origin: object.OriginKept, Key: key}))
	b.has(t, "before", "f", "right")
}

func TestBuild_GivesItsRoomToARoundAndCostsNoState(t *testing.T) {
	c, b, _, _ := standbyAside(t)
	before := len(piecesOnB(t, c, rules.Earlier))
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	freed := make(chan bool)
	err := b.host.WhileBuilding(ctx, func(building context.Context) error {
		b.host.DropSpares(ctx)
		go func() { freed <- b.host.FreeForRound(ctx) }()
		<-building.Done()
		return context.Cause(building)
	})
	if !<-freed || !errdefs.IsResourceExhausted(err) {
		t.Errorf("the build ends with %v", err)
	}
	if left := len(piecesOnB(t, c, rules.Earlier)); left != before {
		t.Errorf("%d of %d states are left", left, before)
	}
}
