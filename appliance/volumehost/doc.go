// Package volumehost carries out on a node what the leader asks about the swarm's volumes: it opens and closes them,
// sends and receives copies, and makes, verifies and restores backups.
//
// A node's directory of a volume has a role. It is the home, which the tasks mount, a closed home during a move, a
// copy of a home on another node, or an unpacked backup. Package exec/volumes keeps the directories and their roles,
// exec/treesync copies, and exec/restic backs up.
//
// This package keeps the requests for one volume from overlapping. Each kind of long work has a lane, a lock whose
// holder can be cancelled. A request to change a role cancels the work in the affected lanes, but only if the
// directory on the disk has the epoch and role that the request expects. A late request of a former leader therefore
// disturbs nothing.
//
// A mirror is a second directory on the home's disk that holds the files of one instant. Backups and standby copies
// read views of it, so the tasks are frozen only while the mirror is brought up to date, and none waits for another.
//
// Two things run in the background: a watch that deletes mirrors and earlier states of copies when the disk fills up,
// and the measuring of directories after a request for the inventory.
//
// The files use*.go have a separate job. They find the node's local volumes that the swarm's services name. Such a
// volume is in use even if no container has it: its service may be scaled to zero, between two tasks, or waiting for
// this node. Only managers have the services, so a worker sends them the names of its volumes and gets back those
// that are in use.
package volumehost
