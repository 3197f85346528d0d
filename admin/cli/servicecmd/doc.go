// Package servicecmd has Skep's own commands about running services: skep stats, skep service
// rebalance, and the updates of secrets and configs.
//
// The file payload_update.go has skep secret update and skep config update.
//
// The file rebalance.go is skep service rebalance. The managers choose and carry out each move; the
// command asks for one after another, and stops at the first that fails.
//
// The part in stats*.go makes "stats" show the whole swarm, by service.
package servicecmd
