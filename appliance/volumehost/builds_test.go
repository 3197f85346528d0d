package volumehost_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/exec/room"
	"skep/store/needs"
	"skep/store/object"
	rules "skep/store/volumes"
)

func TestClone_DelaysNoSyncAndItsStateIsNotThinnedAway(t *testing.T) {
	c, a, b := pair(t)
	for _, text := range []string{"first", "right", "wrong"} {
		a.put(t, text)
		must(t, copyTo(t, c, volumerpc.Instant))
	}
	b.host.AwaitBase("id1")
	var state rules.DataDir
	for _, d := range b.host.DataDirs(t.Context(), volumerpc.Measure{}) { // a user's listing would keep all states
		if d.Role == rules.Earlier {
			state = d
		}
	}
	clone := volumerpc.Ref{ID: "id2", Name: "before", Epoch: 1}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	key, err := b.host.CloneAfter(ctx, state.Key, clone, func() {
		for _, text := range []string{"later", "newer", "final"} {
			a.put(t, text)
			_, err := c.Copy(ctx, syncRequest(1, "a", "b", volumerpc.Instant), nil)
			must(t, err)
			b.copyHas(t, text)
		}
	})
	must(t, err, c.Activate(ctx, "b", clone, volumerpc.Source{Origin: object.OriginKept, Key: key}))
	b.has(t, "before", "f", "right")
}

func TestBuild_GivesItsRoomToASyncAndCostsNoState(t *testing.T) {
	c, b, _, _ := standbyAside(t)
	before := len(dataDirsOnB(t, c, rules.Earlier))
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	freed := make(chan bool)
	err := b.host.WhileBuilding(ctx, func(building context.Context) error {
		b.host.DropSpares(ctx)
		go func() { freed <- b.host.FreeForSync(ctx) }()
		<-building.Done()
		return context.Cause(building)
	})
	if !<-freed || !errdefs.IsResourceExhausted(err) {
		t.Errorf("the build ends with %v", err)
	}
	if left := len(dataDirsOnB(t, c, rules.Earlier)); left != before {
		t.Errorf("%d of %d states are left", left, before)
	}
}

func TestPromotion_CostsOtherStatesOnlyIfThatMakesTheRoom(t *testing.T) {
	needs.Slow(t)
	c, a, b := pair(t)
	b.useSmallDisk(t)
	const size = 12 << 20
	for _, letter := range "abcde" {
		a.put(t, strings.Repeat(string(letter), size))
		must(t, copyTo(t, c, volumerpc.Instant))
		dataDirsOnB(t, c, rules.Earlier) // which keeps them all
	}
	b.host.AwaitBase("id1")
	states := dataDirsOnB(t, c, rules.Earlier)
	space, err := room.Measure(b.Dir())
	ballast := filepath.Join(b.Dir(), ".ballast")
	must(t, err, os.WriteFile(ballast, make([]byte, space.Free-space.Floor()), 0o600))
	oldest := volumerpc.Source{Origin: object.OriginKept, Key: states[0].Key}
	err = c.Activate(t.Context(), "b", at(2), oldest)
	if left := len(dataDirsOnB(t, c, rules.Earlier)); err == nil || left != len(states) {
		t.Fatalf("a promotion that cannot fit leaves %d of %d states: %v", left, len(states), err)
	}
	must(t, os.Truncate(ballast, space.Free-space.Reserve()+size), c.Activate(t.Context(), "b", at(2), oldest))
	if data, _ := os.ReadFile(filepath.Join(b.Path("pg"), "f")); string(data) != strings.Repeat("a", size) {
		t.Errorf("the volume has %.10q", data)
	}
}
