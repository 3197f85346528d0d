// Package volumeapi is the API of the swarm's volumes: their part in Docker's routes, and the
// routes below /skep/volumes.
//
// A request only changes records, by the rules of package store/volumes, and the leader acts on
// them. Nodes are asked nothing but which data they have, and which backups a target has.
//
// The part in folders*.go is what a client needs to bring a project's folder along: the files of
// volumes, and which paths a node has. All of it reaches data without a container, so it is for
// admins.
package volumeapi
