package scheduler

import (
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"
)

// reconnectWait limits how long a new leader waits for the nodes before it places tasks.
const reconnectWait = 3 * time.Second

// awaitsNodes reports whether it is too early to choose nodes. To a new leader each node
// is unknown until it connects, so the first to connect would get all pending tasks.
func (s *Scheduler) awaitsNodes(now time.Time) bool {
	return now.Before(s.reconnectBy) && slices.ContainsFunc(s.mirror.order, func(n *candidateNode) bool {
		return n.node.Status.State == swarm.NodeStateUnknown && n.node.Spec.Availability == swarm.NodeAvailabilityActive
	})
}
