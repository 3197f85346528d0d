package store

import (
	"cmp"
	"iter"
	"math"

	"skep/store/object"
)

// SlotKey identifies a slot of a service: by its number in a replicated service,
// by its node in a global one.
type SlotKey struct {
	Number int
	Node   string
}

// SlotOf returns the key of the slot that a task belongs to.
func SlotOf(t *object.Task) SlotKey {
	if t.Slot == 0 {
		return SlotKey{Node: t.NodeID}
	}
	return SlotKey{Number: t.Slot}
}

// Compare orders slots by number, then by node.
func (k SlotKey) Compare(other SlotKey) int {
	if k.Number != other.Number {
		return cmp.Compare(k.Number, other.Number)
	}
	return cmp.Compare(k.Node, other.Node)
}

func tasksByService() order[*object.Task] {
	o := by(ByService, func(t *object.Task) *string { return &t.ServiceID })
	o.within = func(a, b *object.Task) int { return SlotOf(a).Compare(SlotOf(b)) }
	o.search = func(t *object.Task, key string) { t.ServiceID, t.Slot = key, math.MinInt }
	return o
}

// TasksIn returns the tasks in some slots of a service, slot after slot.
//
//go:noinline
func (s *Snapshot) TasksIn(service string, slots ...SlotKey) iter.Seq[*object.Task] {
	_, rows := reveal(s.Tasks.tree).index(ByService)
	return func(yield func(*object.Task) bool) {
		first, more := &object.Task{ServiceID: service}, true
		for i := 0; more && i < len(slots); i++ {
			first.Slot, first.NodeID = slots[i].Number, slots[i].Node
			rows.Ascend(first, func(v any) bool {
				t := v.(*object.Task)
				if t.ServiceID != service || SlotOf(t) != slots[i] {
					return false
				}
				more = yield(t)
				return more
			})
		}
	}
}
