// Package eventlog keeps the most recent events of a node and its swarm, and serves them as GET /events.
package eventlog
