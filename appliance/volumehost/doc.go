// Package volumehost carries out on a node what the leader asks about the swarm's volumes.
//
// Package exec/volumes keeps the directories and their roles, exec/treesync copies, and exec/restic
// backs up. This package puts the requests for one volume in order. Each kind of long work has a
// lane, in which one request runs at a time. A change of role cancels the work in the lanes that it
// concerns, but only if the disk agrees with it: a late request of a former leader disturbs nothing.
//
// A mirror is a second directory on the home's disk that holds the files of one instant. Backups and
// standby copies read it, so the tasks are frozen only while the mirror is brought up to date.
//
// Between requests, two things run in the background: a watch that deletes mirrors when the disk is
// full, and the measuring of directories after a request for the inventory.
//
// The part in use*.go finds the local volumes that a swarm's services name.
//
// Such a volume is in use even if no container has it: its service may be scaled to zero,
// between two tasks, or waiting for this node. Only managers have the services, so a worker
// sends them the names of its volumes and gets back those that are in use.
package volumehost
