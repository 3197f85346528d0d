package volumes

import (
	"cmp"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/store"
	"skep/store/object"
	rules "skep/store/volumes"
)

// Foresee simulates the loss of a node, for 'skep status --if-lost'. In s, the node lost has just gone down. Foresee
// returns the changes that the loop would make without a user, assuming that all other nodes do what they are asked.
// held has, by volume ID, the reason why a volume with automatic failover would not fail over.
//
// It contacts no node. What the leader knows about leases, images and the age of copies is already in the records.
// missing has, by node ID, the sources of bind mounts that are known to be missing there.
func Foresee(s *store.Snapshot, lost string, missing map[string][]string, now time.Time) (tx *store.Tx, held map[string]string) {
	// A pass is one iteration of the leader's loop. Its drafts are copies of the volumes' records, and may be changed.
	p := newPass(s, newDisks(), now)
	p.results = map[bgKey]bgResult{}
	for node, sources := range missing {
		for _, source := range sources {
			p.results[bgKey{findPath, node, source}] = bgResult{found: volumerpc.PathMissing}
		}
	}
	held = map[string]string{}
	var failing []*object.Volume
	for _, v := range p.drafts {
		if v.Home != lost {
			continue
		}
		// Without automatic failover, a volume leaves its lost node only if it has no data (vacant.go).
		p.mover.restartVacantElsewhere(v)
		if v.Home != lost || !p.usage.Protection(v).Failover {
			continue
		}
		held[v.ID] = p.failovers.predictObstacle(p.failovers.groupWithHomes(v))
		if held[v.ID] == "" {
			failing = append(failing, v)
		}
	}
	for _, v := range failing { // not in the loop above, because each volume had to be judged before any other had moved
		rules.Rehome(v, v.Lease.Standby, object.OriginCopy)
	}
	tx = store.Begin(s)
	for _, v := range p.drafts {
		if old, _ := s.Volumes.Get(v.ID); old.Home != v.Home {
			v.Origin = "" // the new home confirms it
			tx.Update(v)
		}
	}
	return tx, held
}

// predictObstacle returns why a group whose home is down would not fail over once its lease has expired, or "".
func (fp *failoverPlanner) predictObstacle(group []*object.Volume) string {
	for _, v := range group {
		held := v.Lease != nil && v.Lease.Held
		if v.NoFailover != "" || !held {
			return cmp.Or(v.NoFailover, "its failover lease is not active yet")
		}
	}
	return cmp.Or(fp.whyCannotFailOver(group), fp.whyCannotTakeOver(group, group[0].Lease.Standby))
}
