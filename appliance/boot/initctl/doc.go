// Package initctl connects the node's process with the init process (PID 1) of the OS image, which is package boot.
//
// The node sends requests, such as changed settings or keys, over a Unix socket that only root can open. Each
// connection carries one request and one reply.
//
// In the other direction, the init process writes what it knows about the machine ("findings") to a file, which the
// node reads (findings.go). That file does not survive a reboot.
package initctl
