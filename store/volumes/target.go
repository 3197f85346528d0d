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
	for v := range s.Volumes.All() {
		if strings.EqualFold(v.Target, secret) || v.Move != nil && v.Move.Restore != nil && strings.EqualFold(v.Move.Restore.Target, secret) {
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

// LastCopiesOn returns the names of the volumes whose copy on a node is needed: their homes are lost,
// and no node that is up has a copy as new.
func LastCopiesOn(s *store.Snapshot, node string) (names []string) {
	for v := range s.Volumes.All() {
		c := CopyOn(v, node)
		if c == nil || c.Taken == 0 || v.Removing {
			continue
		}
		homeHasIt := !Lost(s, v) && v.Origin == "" && !c.Shrinks && !c.Ahead
		otherHasIt := slices.ContainsFunc(v.Copies, func(o object.VolumeCopy) bool {
			return o.Node != node && Up(s, o.Node) && o.Taken >= c.Taken && o.Shrinks == c.Shrinks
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
	if home, ok := s.Nodes.Get(v.Home); ok && receives(s, usage, v, home) == nil {
		return home, nil
	}
	return emptiest(s, usage, v)
}

// destination returns the node that a volume is on its way to, or else its home if that is up.
func destination(s *store.Snapshot, v *object.Volume) string {
	switch {
	case v.Move != nil:
		return v.Move.To
	case Up(s, v.Home):
		return v.Home
	}
	return ""
}

// emptiest returns the node with the fewest homes of those that can become the home of v.
func emptiest(s *store.Snapshot, usage *Usage, v *object.Volume) (best *object.Node, err error) {
	count := map[string]int{}
	for o := range s.Volumes.All() {
		count[destination(s, o)]++
	}
	for n := range s.Nodes.All() {
		if (best == nil || count[n.ID] < count[best.ID]) && receives(s, usage, v, n) == nil {
			best = n
		}
	}
	if best == nil {
		return nil, noTaker(s, usage, v)
	}
	return best, nil
}
