package volumes

import (
	"slices"
	"testing"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func TestPollsDue_SoonAskAFullNodeWhileACopyIsMissing(t *testing.T) {
	for name, c := range map[string]struct {
		copies string
		free   int64
		want   bool
	}{
		"it had no room":       {"2", 999, true},
		"it had room":          {"2", 1001, false},
		"no copy needs a node": {"1", 0, false},
	} {
		r, v := backedUp(t, func(v *object.Volume) { v.Options, v.Size = map[string]string{"copies": c.copies}, 1000 })
		v.Home = "elsewhere"
		r.disks.put("a", nodeInventory{Inventory: volumerpc.Inventory{Free: c.free}, at: r.now.Add(-20 * time.Second)})
		if got := slices.Contains(r.pollsDue(), "a"); got != c.want {
			t.Errorf("%s: it is asked again: %t", name, got)
		}
	}
}

func TestPollsDue_AskAFailedDiskOnceBeforeAVolumeIsCreated(t *testing.T) {
	s, k := storetest.New(t), &controller{disks: newDisks()}
	s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat}) })
	snap := s.Write(t, func(tx *store.Tx) {
		tx.Create((&world{nodes: map[string]string{"c": "failed"}}).node("c"))
		tx.Create(&object.Volume{ID: "id", Name: "pg"})
	})
	for _, answered := range []bool{false, true} {
		if answered {
			k.disks.put("c", nodeInventory{failed: true})
		}
		k.forgetAbsent(snap.Nodes.Get)
		r := newPass(snap, k.disks, noon)
		if asks, creates := len(r.pollsDue()) > 0, r.reconciler.mayCreate(r.byID["id"]); asks == answered || creates != answered {
			t.Errorf("the request has ended: %t; it is made: %t; the volume may be created: %t", answered, asks, creates)
		}
	}
}
