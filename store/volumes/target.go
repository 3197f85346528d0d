package volumes

import (
	"slices"
	"strings"

	"skep/store"
	"skep/store/object"
)

// IsTarget reports whether backups go to, or come from, the secret of a name. Like the names of
// secrets, it ignores case.
func IsTarget(s *store.Snapshot, secret string) bool {
	if IsDefaultTarget(s, secret) {
		return true
	}
	for v := range s.Volumes.All() {
		restores := v.Move != nil && v.Move.Restore != nil
		restoresFromIt := restores && strings.EqualFold(v.Move.Restore.Target, secret)
		if strings.EqualFold(v.Target, secret) || restoresFromIt {
			return secret != ""
		}
	}
	for b := range s.StateBackups.All() {
		if strings.EqualFold(b.ID, secret) {
			return true
		}
	}
	return false
}

// IsDefaultTarget reports whether the swarm's default options name a secret as the backup target.
func IsDefaultTarget(s *store.Snapshot, secret string) bool {
	return secret != "" && strings.EqualFold(SwarmDefaults(s)["backup"], secret)
}

// SecretNamed returns the secret with exactly this name, or nil.
func SecretNamed(s *store.Snapshot, name string) *object.Secret {
	for o := range s.Secrets.By(store.ByName, name) {
		if o.Spec.Name == name {
			return o
		}
	}
	return nil
}

// HomedOn returns the names of the volumes whose home a node is.
func HomedOn(s *store.Snapshot, node string) (names []string) {
	for v := range s.Volumes.All() {
		if v.Home == node && !v.Removing {
			names = append(names, v.Name)
		}
	}
	slices.Sort(names)
	return names
}

// LastCopiesOn returns the names of the volumes for which a node has the last copy of some data: neither
// the home nor another node that is up has all that this copy has.
func LastCopiesOn(s *store.Snapshot, node string) (names []string) {
	for v := range s.Volumes.All() {
		c := CopyOn(v, node)
		isWhole := c != nil && c.Taken != 0
		if !isWhole || v.Removing {
			continue
		}
		homeWorks := !Lost(s, v) && v.Origin == ""
		copyHasMore := c.Shrinks || c.Ahead // files that the home has lost, or writes that it lacks
		homeHasIt := homeWorks && !copyHasMore
		otherHasIt := slices.ContainsFunc(v.Copies, func(o object.VolumeCopy) bool {
			asGood := o.Taken >= c.Taken && o.Shrinks == c.Shrinks
			isUpElsewhere := o.Node != node && Up(s, o.Node)
			return isUpElsewhere && asGood
		})
		if !homeHasIt && !otherHasIt {
			names = append(names, v.Name)
		}
	}
	slices.Sort(names)
	return names
}

// RestoreNode returns the node that unpacks a backup for v, which need not be stored yet. Without
// a wanted node, it is where the volumes that tasks mount with v are or go, or else a fit one.
func RestoreNode(s *store.Snapshot, v *object.Volume, wanted *object.Node) (*object.Node, error) {
	if err := idle(s, v); err != nil {
		return nil, err
	}
	usage := NewUsage(s)
	for _, m := range usage.Group(v)[1:] {
		n, ok := s.Nodes.Get(destination(s, m))
		switch {
		case !ok:
		case wanted != nil && wanted.ID != n.ID:
			return nil, refuse("tasks mount volume %s together with volume %s, which is on %s: restore it there", v.Name, m.Name, NodeName(s, n.ID))
		default:
			return n, receives(s, usage, v, n)
		}
	}
	if wanted != nil {
		return wanted, receives(s, usage, v, wanted)
	}
	home, ok := s.Nodes.Get(v.Home)
	canReceive := ok && receives(s, usage, v, home) == nil
	if canReceive && !homeHasFailed(s, v) {
		return home, nil
	}
	return emptiest(s, usage, v)
}

// destination returns the node that a volume is on its way to, or else its home if that is up.
func destination(s *store.Snapshot, v *object.Volume) string {
	switch {
	case v.Move != nil:
		return v.Move.To
	case Up(s, v.Home) && !homeHasFailed(s, v):
		return v.Home
	}
	return ""
}

// emptiest returns, of the nodes that can become the home of v, one with the fewest other replicas, and then with the
// fewest homes.
func emptiest(s *store.Snapshot, usage *Usage, v *object.Volume) (best *object.Node, err error) {
	count := map[string]int{}
	for o := range s.Volumes.All() {
		count[destination(s, o)]++
	}
	for n := range s.Nodes.All() {
		count[n.ID] += MaxVolumes * usage.Crowding(v, n.ID) // one replica outweighs all other volumes
		isEmptier := best == nil || count[n.ID] < count[best.ID]
		hasFailed := n.ID == v.Home && homeHasFailed(s, v)
		isBetter := isEmptier && !hasFailed
		if isBetter && receives(s, usage, v, n) == nil {
			best = n
		}
	}
	if best == nil {
		return nil, noTaker(s, usage, v)
	}
	return best, nil
}
