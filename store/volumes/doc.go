// Package volumes has the rules for the records of the swarm's volumes: their options, which
// tasks use them, and the changes that users may ask for. It does no I/O. The leader carries
// the changes out (appliance/manager/volumes).
//
// A name that has a record means that volume, whatever driver a mount names, because a stack
// file sends no driver for an external volume.
//
// The file swarmbackup.go has the rules for the records of the swarm's own backups: which records
// there are, what their options mean, and when a backup is due.
package volumes
