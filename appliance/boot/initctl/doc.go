// Package initctl carries the node's requests to the first process of the OS image: one request
// and one reply for each connection to a socket that only root can open.
//
// The file findings.go passes what the first process of the OS image knows of the machine to the node,
// in a file that ends with the machine's run.
package initctl
