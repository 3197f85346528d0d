package unlockkey_test

import (
	"fmt"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/pki/seal"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/storetest"
	"skep/store/unlockkey"
)

func TestOpensMajority_CountsOnlyManagersThatCanHaveAVote(t *testing.T) {
	// A manager has the new key (n), or the old one while it is reachable (o) or down (d).
	for managers, want := range map[string]bool{
		"n": true, "o": false, "nd": true, "no": false, "nnd": true, "nno": true, "ndd": false, "nndd": true, "nndo": false, "nddd": false,
	} {
		s := storetest.New(t)
		s.Write(t, func(tx *store.Tx) {
			c := new(object.Cluster)
			c.ID = "swarm"
			unlockkey.Set(c, seal.NewSecret(), 1)
			tx.Create(c)
			for i, kind := range managers {
				n := new(object.Node)
				n.ID, n.Spec.Role, n.CertRole = fmt.Sprint("m", i), swarm.NodeRoleManager, swarm.NodeRoleManager
				n.ManagerStatus = &swarm.ManagerStatus{Reachability: swarm.ReachabilityReachable}
				key := c.UnlockKey
				if kind != 'n' {
					key = seal.NewSecret()
				}
				if kind == 'd' {
					n.ManagerStatus.Reachability = swarm.ReachabilityUnreachable
				}
				n.Description.Engine.Labels = map[string]string{labelspec.UnlockKeys: unlockkey.Label(key)}
				tx.Create(n)
			}
		})
		if got := unlockkey.OpensMajority(s.Snapshot()); got != want {
			t.Errorf("%s: got %t", managers, got)
		}
	}
}
