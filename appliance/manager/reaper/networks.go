package reaper

import (
	"time"

	"skep/appliance/manager/loop"
	"skep/store"
	"skep/store/object"
)

// Networks has, for each removed network, the tasks that were on it at the last look.
// The next look is due when none of them is left.
type Networks map[string][]string

// Plan is the [loop.Plan] that deletes removed networks once no task is on them,
// and the attachments of standalone containers whose node was removed.
func (r Networks) Plan(_ *store.Snapshot, ch store.Changes, _ time.Time) (c loop.Changes, next time.Time) {
	snap := ch.Snapshot
	for n := range snap.Networks.All() {
		if n.PendingDelete && !r.used(snap, n) {
			c.Delete = append(c.Delete, n)
		}
	}
	if ch.All {
		for g := range snap.StandaloneAttachments.All() {
			reapStandalone(&c, snap, g)
		}
	}
	for _, k := range ch.Keys {
		switch k.Kind {
		case object.KindStandaloneAttachment:
			if g, ok := snap.StandaloneAttachments.Get(k.ID); ok {
				reapStandalone(&c, snap, g)
			}
		case object.KindNode:
			for g := range snap.StandaloneAttachments.By(store.ByNode, k.ID) {
				reapStandalone(&c, snap, g)
			}
		default:
		}
	}
	return c, time.Time{}
}

func (r Networks) used(snap *store.Snapshot, n *object.Network) bool {
	for g := range snap.StandaloneAttachments.All() {
		if g.Network.ID == n.ID {
			return true
		}
	}
	for ids := r[n.ID]; len(ids) > 0; ids = ids[1:] {
		if t, ok := snap.Tasks.Get(ids[0]); ok && t.OnNetwork(n.ID) {
			r[n.ID] = ids
			return true
		}
	}
	delete(r, n.ID)
	for t := range snap.TasksOn(n.ID) {
		r[n.ID] = append(r[n.ID], t.ID)
	}
	return len(r[n.ID]) > 0
}

func reapStandalone(c *loop.Changes, snap *store.Snapshot, g *object.StandaloneAttachment) {
	if _, ok := snap.Nodes.Get(g.NodeID); !ok {
		c.Delete = append(c.Delete, g)
	}
}
