// Package servicecmd has Skep's additions to Docker's commands for running services.
//
// payload_update.go has skep secret update and skep config update, which give a secret or config new data.
//
// rebalance.go has skep service rebalance, which spreads tasks evenly over the nodes. The managers choose and carry
// out each move; the command asks for one after another, and stops at the first that fails.
//
// stats*.go extend Docker's "stats", which shows the containers of one node, to show the whole swarm by service.
package servicecmd
