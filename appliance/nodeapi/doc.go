// Package nodeapi has routes of the admin API whose handlers need parts of the node that package admin may not
// import. Its parts are independent.
//
// address*.go serve the routes below /skep/addresses. A floating IP is an address that one node holds at a
// time, and that moves when that node fails. These files also have the survey by which managers ask a node about its
// network interfaces. Package manager/addresses chooses the node, and net/floating adds the address to its interface.
//
// rebalance.go serves the route with which a client spreads a service's tasks evenly over the nodes again.
//
// diskusage.go shows what uses the disks of the data directory.
//
// iflost.go serves the forecasts of package manager/forecast.
//
// inspect*.go show an operator the disks, the network and the audit log of a machine that has no shell, and pack all
// of that into one archive.
package nodeapi
