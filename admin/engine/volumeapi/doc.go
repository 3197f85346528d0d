// Package volumeapi is the API of the swarm's volumes: their part in Docker's routes, and the routes below
// /skep/volumes. Such a volume has a record in the store, and its data on one node, its home. Other nodes may have
// standby copies, and a backup target may have backups.
//
// Most requests only change records, by the rules of package store/volumes, and the leader then moves or copies the
// data. The handlers ask nodes directly which data they have, which backups a target has, and to discard old data.
//
// The files folders*.go let a client copy a project's folder into a volume: they serve the files of volumes, and say
// which paths a node has. These routes reach data without a container, so they are for admins.
package volumeapi
