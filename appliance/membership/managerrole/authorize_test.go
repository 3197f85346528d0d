package managerrole

import (
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire/control"
	"skep/pki"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

// TestJudge_BelievesOnlyTheLastOfExpiredCertificates: one before it may be on a
// disk that was thrown away.
func TestJudge_BelievesOnlyTheLastOfExpiredCertificates(t *testing.T) {
	db := storetest.New(t)
	db.Write(t, func(tx *store.Tx) {
		n := &object.Node{RaftID: "r1", Generation: 5}
		n.ID, n.Spec.Role, n.CertRole, n.ManagerStatus = "m1", swarm.NodeRoleManager, swarm.NodeRoleManager, new(swarm.ManagerStatus)
		tx.Create(n)
		c := new(object.Cluster)
		c.ID = "c1"
		tx.Create(c)
	})
	for range 9 { // the store knows more than who issued the certificates
		db.Write(t, func(tx *store.Tx) {
			n, _ := tx.Base().Nodes.Get("m1")
			tx.Update(n.Clone())
		})
	}
	for _, tt := range []struct {
		generation uint64
		expired    bool
		want       control.Class
	}{
		{5, true, control.Manager},
		{4, true, control.Unknown},
		{4, false, control.Manager}, // on its way to the next
	} {
		n := pki.Node{ID: "m1", Cluster: "c1", Role: pki.Manager, Generation: tt.generation, Expired: tt.expired}
		if got := authorize(db.Snapshot(), n, true); got != tt.want {
			t.Errorf("generation %d, expired %t: got %v, want %v", tt.generation, tt.expired, got, tt.want)
		}
	}
}
