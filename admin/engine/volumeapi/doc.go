// Package volumeapi is the API of swarm volumes: it handles them in Docker's volume routes, and serves the routes below
// /skep/volumes. A swarm volume has a record in the store, and its data is on one node, its home node. Other nodes may have
// standby copies, and a backup target may have backups.
//
// Most requests only change records, by the rules of package store/volumes, and the leader then moves or copies the
// data. The handlers contact nodes directly only to inspect or prepare data: for example to list a node's copies,
// to list the backups in a target, or to discard an old copy.
//
// The files folders*.go let a client copy a directory of a Compose project into a volume: they serve the files of volumes,
// and report which paths exist on a node. These routes access data without a container, so they require the admin role.
package volumeapi
