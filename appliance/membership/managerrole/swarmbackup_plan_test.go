package managerrole

import (
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func TestPlanRestore_NoVolumeHasFailedOverFromTheNewMachine(t *testing.T) {
	s := storetest.New(t)
	s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat}) })
	s.Write(t, func(tx *store.Tx) {
		for _, id := range []string{"replaced", "other"} {
			tx.Create(&object.Node{Node: swarm.Node{ID: id}})
			tx.Create(&object.Volume{ID: id, Name: id, FailedOver: &object.Failover{From: id}})
		}
	})
	self, _ := s.Snapshot().Nodes.Get("replaced")
	if _, err := s.Propose(t.Context(), planRestore(s.Snapshot(), object.Copy(s.Snapshot().Cluster()), object.Copy(self), 100, time.Now(), nil, nil)); err != nil {
		t.Fatal(err)
	}
	for v := range s.Snapshot().Volumes.All() {
		if forgotten := v.FailedOver == nil; forgotten != (v.ID == "replaced") {
			t.Errorf("the failover from node %s is forgotten: %t", v.ID, forgotten)
		}
	}
}
