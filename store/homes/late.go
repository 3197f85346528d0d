package homes

import (
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

// LateTime is how long a machine may take to follow the others after a power cut.
const LateTime = 15 * time.Minute

// Late reports whether a node is down only because it has not come back since the swarm
// started again, and is still expected. Machines start in any order, and a locked manager
// waits for a person: for that one there is no limit.
func Late(s *store.Snapshot, n *object.Node, now time.Time) bool {
	if n.Status.State != swarm.NodeStateDown || object.NodeReasonOf(n.Status) != object.NodeLate {
		return false
	}
	c := s.Cluster()
	locksManagers := c != nil && c.Spec.EncryptionConfig.AutoLockManagers
	if locksManagers && n.Spec.Role == swarm.NodeRoleManager {
		return true
	}
	return now.Sub(time.Unix(0, n.StateSince)).Abs() < LateTime
}
