package managerrole

import (
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/membership/address"
	"skep/store"
	"skep/store/object"
	"skep/store/tunnel"
)

// indexGap is more changes than a swarm makes after its last backup.
const indexGap = 1 << 32

// restorePoint returns the index and the epoch at which a restored swarm goes on.
//
// The swarm went on after the backup, and may have been recovered or restored since.
// Nodes have seen those epochs, and their certificates have those indexes as generations.
// Both numbers must be higher, and only the clock relates them to what the backup lacks.
// The index stays below 2^53, so that clients in JavaScript read versions exactly.
func restorePoint(snap *store.Snapshot, now time.Time) (index, epoch uint64) {
	return max(snap.Index+indexGap, uint64(now.UnixMilli())), max(snap.Cluster().Epoch+1, uint64(now.UnixMilli()))
}

// replacedManager returns a copy of the manager whose ID a restored node takes, moved to
// the node's addresses. Workers expect a certain ID at each manager's address, so it is the
// manager that had this address, or else the one that made the backup.
func replacedManager(snap *store.Snapshot, id string, at address.Set) *object.Node {
	for _, p := range ManagersOf(snap) {
		if p.Addr == at.Advertise.String() {
			id = p.NodeID
		}
	}
	n, _ := snap.Nodes.Get(id)
	n = n.Clone().(*object.Node)
	n.Spec.Role, n.CertRole = swarm.NodeRoleManager, swarm.NodeRoleManager
	n.Status = swarm.NodeStatus{State: swarm.NodeStateUnknown, Addr: at.Advertise.Addr().String()}
	n.DataPath = at.DataPath.String()
	return n
}

// planRestore returns the changes that a backup's state needs before any node sees it.
//
// The other managers are down, so that their tasks are replaced at once. The shared keys
// are new: with a former IPsec key, nodes would repeat nonces that they have used.
func planRestore(snap *store.Snapshot, c *object.Cluster, self *object.Node, index uint64, now time.Time, gossipKey, ipsecKey []byte) *store.Tx {
	ring := func(key []byte) object.KeyRing {
		return object.KeyRing{Version: index, Keys: [][]byte{key}, Stepped: now.UnixNano(), Rotated: now.UnixNano()}
	}
	tx := store.Begin(snap)
	c.GossipKeys, c.IPsecKeys = ring(gossipKey), ring(ipsecKey)
	c.WireGuard = c.WireGuard || !c.WireGuardDeclined && becomesPublic(snap, self)
	tx.Update(c)
	tx.Update(self)
	for n := range snap.Nodes.All() {
		if n.ID == self.ID {
			continue
		}
		n = n.Clone().(*object.Node)
		if n.ManagerStatus == nil {
			// It may have changed its key since the backup. A renewal records the key again.
			n.KeyHash = nil
			n.Renew = index
			tx.Update(n)
			continue
		}
		n.ManagerStatus, n.RaftID, n.MinGeneration = nil, "", index
		n.Status.State, n.Status.Message = swarm.NodeStateDown, string(object.NodeNotRestored)
		n.StateSince = now.UnixNano()
		tx.Update(n)
	}
	for v := range snap.Volumes.All() {
		// That ID is now this machine's, which has none of the writes that the failover left behind.
		if v.FailedOver != nil && v.FailedOver.From == self.ID {
			v = object.Copy(v)
			v.FailedOver = nil
			tx.Update(v)
		}
	}
	return tx
}

// becomesPublic reports whether a manager with a private address is restored to a public one. The leader would not turn
// WireGuard on for that, because the new address is stored before the node's first session.
func becomesPublic(snap *store.Snapshot, self *object.Node) bool {
	old, _ := snap.Nodes.Get(self.ID)
	return tunnel.IsPublic(self.DataAddr()) && !tunnel.IsPublic(old.DataAddr())
}
