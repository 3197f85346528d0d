// Package volumes has the rules for swarm volumes. A swarm volume keeps its data on one node, its
// home node, and may have standby copies on other nodes and backups outside the swarm. Its record in
// the store, an [object.Volume], says where the data is and what should happen to it.
//
// The API, the scheduler and the leader must agree on what a record means, so they share this package.
// It only reads and changes records, and does no I/O. The leader then carries the changes out
// (appliance/manager/volumes, whose DESIGN.md has a glossary). The main entry points are:
//
//   - [ParseOptions] validates a volume's options, and [Declare] derives records from a service's mounts.
//   - [Usage] says which services mount a volume, and which volumes must share a node.
//   - [Move], [Restore] and [Recover] implement the commands move, restore and promote.
//   - [Mountable] and [MustStop] say whether a task may start, and whether it has to stop.
//
// If a name has a record, every mount of that name refers to the swarm volume, whichever driver the
// mount specifies. The reason is that a stack file sends no driver for an external volume.
//
// The file swarmbackup.go has the rules for the records of the swarm's own backups: which records
// there are, what their options mean, and when a backup is due.
package volumes
