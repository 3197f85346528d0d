package volumes

import (
	"cmp"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/store"
	"skep/store/object"
	rules "skep/store/volumes"
)

// Foresee returns the changes that the loop would make by itself for a node that s shows as just gone down, if all
// other nodes did what they are asked. held says why volumes that are to fail over would not, by their IDs.
//
// It asks no node. What the leader has learnt of leases, images and the age of copies is in the records.
// missing has the sources of bind mounts that nodes are known to lack, by the node's ID.
func Foresee(s *store.Snapshot, lost string, missing map[string][]string, now time.Time) (tx *store.Tx, held map[string]string) {
	r := newRound(s, newDisks(), now)
	r.results = map[errandKey]result{}
	for node, sources := range missing {
		for _, source := range sources {
			r.results[errandKey{findPath, node, source}] = result{found: volumerpc.PathMissing}
		}
	}
	held = map[string]string{}
	var failing []*object.Volume
	for _, v := range r.drafts {
		if v.Home != lost {
			continue
		}
		if !r.usage.Protection(v).Failover {
			r.mover.leaveVacant(v)
		} else if held[v.ID] = r.guardian.foreseenObstacle(r.guardian.housed(v)); held[v.ID] == "" {
			failing = append(failing, v)
		}
	}
	for _, v := range failing { // only now, because each was judged with its group and its neighbours
		rules.Rehome(v, v.Lease.Standby, object.OriginCopy)
	}
	tx = store.Begin(s)
	for _, v := range r.drafts {
		if old, _ := s.Volumes.Get(v.ID); old.Home != v.Home {
			v.Origin = "" // the new home confirms it
			tx.Update(v)
		}
	}
	return tx, held
}

// foreseenObstacle returns why a group whose home is down would not fail over once its lease has lapsed, or "".
func (g *guardian) foreseenObstacle(group []*object.Volume) string {
	for _, v := range group {
		held := v.Lease != nil && v.Lease.Held
		if v.NoFailover != "" || !held {
			return cmp.Or(v.NoFailover, "its failover lease is not active yet")
		}
	}
	return cmp.Or(g.cannotFailOver(group), g.cannotTakeOver(group, group[0].Lease.Standby))
}
