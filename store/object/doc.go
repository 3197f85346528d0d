// Package object holds the objects that a swarm replicates.
//
// They wrap the Engine API's own types: a client's spec is stored, scheduled and
// sent to nodes as it is. The wrappers add only what replication needs. Objects in
// a store are immutable: change a copy ([Object].Clone).
//
// # Glossary
//
//   - node: a machine that runs Skep. Every node runs tasks; managers also replicate the state.
//   - service: what the user wants to run. A change of what its tasks run creates a revision.
//   - revision: one version of a service's task template; tasks refer to it.
//   - task: one attempt to run a revision, in a slot (replicated) or on a node (global). It is never restarted, but replaced.
//   - slot: the number of a replica within a service, from 1. A task and its replacement have the same slot.
//   - standalone container: a container of docker run, not of a service, on an attachable network of the swarm.
//   - assignment: a task with everything that its node needs to run it.
//   - desired state: the state that a task is to reach; status: the state that it has reached. Both only move forward.
//
// # Log attributes
//
// The keys used with slog everywhere: node, task, service, slot, container,
// network, image, loop, err, took.
//
// The file lineage.go orders the tasks of a slot by when they were made.
//
// Times of creation come from the clocks of leaders, which may differ or have been set back. So a
// task always counts as later than the one that it replaces.
//
// The file rebalance.go defines what is stored about rebalancing: the label that asks for it, and the mark of a task
// that was made to move a slot to another node.
package object
