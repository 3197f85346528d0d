package membership_test

import (
	"slices"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/needs"
	"skep/store/object"
)

// A new replica hears of a leader only after the node's agent has registered it, so the agent
// must not wait for that.
func TestSwarm_PromotedNodeRegainsItsSessionAtOnce(t *testing.T) {
	needs.Slow(t)
	const leaderWait = 5 * time.Second // how long a replica waits for a leader
	w := &world{T: t}
	m1, w1 := w.add("m1"), w.add("w1")
	m1.init()
	w1.join(m1.tokens().Worker, m1)
	w.until("joined", m1.sees("m1 manager ready reachable leader", "w1 worker ready"))
	m1.edit("w1", func(n *object.Node) { n.Spec.Role = swarm.NodeRoleManager })
	connected, away := time.Now(), time.Duration(0)
	w.until("promoted", func() bool {
		away = max(away, time.Since(connected))
		if w1.HasSession() {
			connected = time.Now()
		}
		return slices.Contains(m1.seen(), "w1 manager ready reachable")
	})
	if away >= leaderWait {
		t.Errorf("the node had no session for %s", away)
	}
}
