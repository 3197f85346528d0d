package ca

import (
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/pki"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

// A renewal under the old root is stored after the step issue was planned, and before that step is.
func TestRotation_AsksANodeWhoseRenewalOvertookIt(t *testing.T) {
	s, now, batch := storetest.New(t), time.Now(), renewalBatch{batch: 1}
	root, err := pki.NewRoot(now)
	if err != nil {
		t.Fatal(err)
	}
	before := s.Write(t, func(tx *store.Tx) {
		tx.Create(&object.Cluster{ID: "c", RootCA: object.RootCA{Rotation: &object.RootRotation{Phase: object.RotationTrust, Cert: root.PEM()}}})
		tx.Create(&object.Node{Node: swarm.Node{ID: "n", Status: swarm.NodeStatus{State: swarm.NodeStateReady}}})
	})
	take := func(snap *store.Snapshot, next step) {
		t.Helper()
		tx := store.Begin(snap)
		if err = apply(tx, next, now, batch); err == nil {
			_, err = s.Propose(t.Context(), tx)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	s.Write(t, func(tx *store.Tx) {
		n := tx.Base().Get(object.KindNode, "n").Clone().(*object.Node)
		n.Generation = before.Index + 1
		tx.Update(n)
	})
	take(before, step{do: issue})
	take(s.Snapshot(), plan(s.Snapshot(), now, batch, false))
	if n, _ := s.Snapshot().Nodes.Get("n"); n.Renew <= n.Generation {
		t.Errorf("a certificate of generation %d is to be renewed below %d", n.Generation, n.Renew)
	}
}
