// Package scheduler assigns pending tasks to nodes.
//
// A node is fit for a task if it passes every filter. Fit nodes are ranked by placement
// preferences, recent failures of the service, the number of its tasks, and disk space. A task that
// fits on no node stays pending, and its status gives the reason.
//
// A task whose slot has data in a local volume or a directory goes to the node with that data, and
// waits for it if it is expected to be fit again. Services of one task that share such data go to one
// node. A task with swarm volumes goes only to their home node, in a
// transaction that depends on their records. Its first assignment sets that home node.
//
// A node's resources are never overbooked, and it gets no task that it is not fit for. The scheduler does
// not move running tasks, though a [Survey] says which should move. It counts failures in memory only.
// A new leader waits up to 3 s for the nodes to connect before it places tasks.
//
// # Cost
//
// The scheduler mirrors nodes and tasks incrementally. Tasks of one revision are placed
// together: nodes are filtered once and kept in a heap, or a tree of heaps with placement
// preferences. A few tasks of a service are placed on the idlest nodes without a full
// search. Groups that found no node are tried again only when a node that changed, or has
// more free resources, fits them. Their reason is renewed every 5 s at most.
package scheduler

import (
	"context"
	"time"

	"skep/appliance/manager/loop"
	"skep/store"
)

// Run schedules until ctx ends or the store fails. planned, if not nil, takes the duration
// of each plan that changes something.
func Run(ctx context.Context, s store.Proposer, planned func(time.Duration)) error {
	scheduler := new(Scheduler)
	return loop.Follow(ctx, s, func(prev *store.Snapshot, ch store.Changes, now time.Time) (loop.Changes, time.Time) {
		changes, next := scheduler.Plan(prev, ch, now)
		if planned != nil && !changes.Empty() {
			planned(time.Since(now))
		}
		return changes, next
	})
}
