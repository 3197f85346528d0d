// Package nodeapi has routes of the admin API that need parts of the node: floating addresses,
// rebalancing, and the views of a machine without a shell.
//
// The part in address*.go has the routes below /skep/addresses, and the survey by which managers ask a
// node about its network cards. Package manager/addresses chooses the holders, and net/floating holds.
//
// The file rebalance.go serves the route with which a client rebalances a service.
//
// The part in inspect*.go shows an operator what a machine without a shell has: its disks, its
// network, its audit log, and all of that in one archive.
package nodeapi
