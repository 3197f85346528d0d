package users

import (
	"testing"
	"testing/synctest"

	"skep/admin/config"
	"skep/store/object"
)

func TestAccess_AManagerWithoutALeaderEnforcesTheRevocationsOfItsReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, "m1", "m2")
		n := s.node("m2").unlock(config.Admin{})
		n.isCut.Store(true) // its replica still gets the change, as when the leader fails right after it
		s.changeCluster(func(c *object.Cluster) { c.Revoked = map[string]int64{"bob": 5} })
		n.report()
		if got := n.restart().cfg.Revoked.All(); got["bob"] != 5 {
			t.Errorf("bob can still repair the node: revoked are %v", got)
		}
	})
}
