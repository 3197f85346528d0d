package orchestrator

import (
	"github.com/tidwall/btree"

	"skep/store"
)

// slotQueue is a priority queue of slots, ordered by priority, lowest first, and then by slot.
// It is a B-tree and not a heap because a slot that wakes must be removed from the middle.
//
// With a map that is searched for its minimum, a round in the update of 10,000 replicas takes
// 136 µs instead of 25 µs (BenchmarkRound).
type slotQueue struct {
	tree *btree.BTreeG[queuedSlot]
}

type queuedSlot struct {
	priority int64
	slot     store.SlotKey
}

func newSlotQueue() slotQueue {
	return slotQueue{tree: btree.NewBTreeG(func(a, b queuedSlot) bool {
		if a.priority != b.priority {
			return a.priority < b.priority
		}
		return a.slot.Compare(b.slot) < 0
	})}
}

func (q slotQueue) len() int { return q.tree.Len() }

// first returns the head of the queue, which must not be empty.
func (q slotQueue) first() queuedSlot {
	head, _ := q.tree.Min()
	return head
}

func (q slotQueue) add(k store.SlotKey, priority int64) {
	q.tree.Set(queuedSlot{priority: priority, slot: k})
}

// remove removes a slot if it was added with that priority.
func (q slotQueue) remove(k store.SlotKey, priority int64) {
	q.tree.Delete(queuedSlot{priority: priority, slot: k})
}
