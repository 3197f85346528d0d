package allocator

import (
	"slices"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// allocateSlots allocates the nodes' slots in the routing mesh. Slots are allocated in
// turn, so that remaining traffic of a removed node is not mistaken for that of a new one.
// Nodes beyond [labelspec.LastSlot] get none and are not part of the mesh.
func (r *round) allocateSlots() {
	taken := map[int]bool{}
	var todo []*object.Node
	var newest *object.Node
	for n := range r.snap.Nodes.All() {
		if n.Slot == 0 {
			todo = append(todo, n)
			continue
		}
		taken[n.Slot] = true
		if newest == nil || n.CreatedAt.After(newest.CreatedAt) || (n.CreatedAt.Equal(newest.CreatedAt) && n.Slot > newest.Slot) {
			newest = n
		}
	}
	slices.SortStableFunc(todo, func(a, b *object.Node) int { return a.CreatedAt.Compare(b.CreatedAt) })
	last := 0
	if newest != nil {
		last = newest.Slot
	}
	for _, n := range todo {
		if len(taken) >= labelspec.LastSlot {
			return
		}
		for last = last%labelspec.LastSlot + 1; taken[last]; last = last%labelspec.LastSlot + 1 {
		}
		taken[last] = true
		n = n.Clone().(*object.Node)
		n.Slot = last
		r.changes.Update = append(r.changes.Update, n)
	}
}

func nodesCameOrWent(prev *store.Snapshot, ch store.Changes) bool {
	return slices.ContainsFunc(ch.Keys, func(k store.Key) bool {
		if k.Kind != object.KindNode || prev == nil {
			return k.Kind == object.KindNode
		}
		was, _ := prev.Nodes.Get(k.ID)
		is, _ := ch.Snapshot.Nodes.Get(k.ID)
		return was == nil || is == nil || is.Slot == 0 && !ch.Snapshot.BeyondMesh(k.ID)
	})
}
