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

func TestPlanRestore_EncryptsTheTrafficOfAPublicAddress(t *testing.T) {
	const private, public = "10.0.0.1", "203.0.113.1"
	for _, tt := range []struct {
		was, is          string
		isDeclined, want bool
	}{
		{was: private, is: public, want: true},
		{was: private, is: public, isDeclined: true},
		{was: private, is: "10.0.0.2"},
		{was: public, is: public}, // as the user of 1.2.0 has chosen
	} {
		s := storetest.New(t)
		s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm", WireGuardDeclined: tt.isDeclined}) })
		s.Write(t, func(tx *store.Tx) { tx.Create(&object.Node{Node: swarm.Node{ID: "m1"}, DataPath: tt.was}) })
		old, _ := s.Snapshot().Nodes.Get("m1")
		self, cluster := object.Copy(old), object.Copy(s.Snapshot().Cluster())
		self.DataPath = tt.is
		if planRestore(s.Snapshot(), cluster, self, 100, time.Now(), nil, nil); cluster.WireGuard != tt.want {
			t.Errorf("%+v: WireGuard is %t", tt, cluster.WireGuard)
		}
	}
}
