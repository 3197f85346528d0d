// Package volumehost is a node's side of swarm volumes. At the leader's request, a [Host] opens and closes volumes,
// sends and receives copies, and makes, verifies and restores backups. The leader's side is appliance/manager/volumes,
// whose DESIGN.md has a glossary.
//
// Each data directory of a volume has a role: the home, which the tasks mount; a home that is closed for a move; a
// copy of a home on another node; or an unpacked backup. Package exec/volumes stores the directories and their roles,
// exec/treesync copies them, and exec/restic backs them up.
//
// Requests for the same volume must not overlap, but a transfer that takes hours must not block a change of role
// either. So each kind of long-running work has a lane, which is a lock whose holder can be cancelled. A request to
// change a role cancels the work in the affected lanes, but only if the directory on disk has the epoch and role that
// the request expects. A late request from a former leader therefore has no effect.
//
// Backups and standby copies need the files as of one point in time, and tasks cannot stay frozen during a transfer.
// The home node therefore keeps a mirror, a second directory on the same disk that serves as a snapshot. Tasks are
// frozen only while the mirror is updated. Backups and syncs each read their own view of it, so they do not wait for
// each other.
//
// Two jobs run in the background. One deletes mirrors and earlier states of copies when the disk fills up. The other
// measures directories after the leader has requested the node's inventory.
//
// The files use*.go have a separate job. They find the node's local volumes that the swarm's services refer to. Such a
// volume is in use even if no container mounts it: its service may be scaled to zero, between two tasks, or waiting for
// this node. Only managers know the services, so a worker sends them the names of its volumes and gets back those
// that are in use.
package volumehost
