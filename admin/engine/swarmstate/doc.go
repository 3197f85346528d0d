// Package swarmstate reads and changes the swarm's state on behalf of a request. It also computes
// values that several parts of the API show: the names of tasks, the status of services, and the
// Swarm section of docker info.
package swarmstate
