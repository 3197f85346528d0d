// Package eventlog keeps the last events of a node and its swarm, and serves them as GET /events.
package eventlog
