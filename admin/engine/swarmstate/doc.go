// Package swarmstate reads and changes the swarm's state on behalf of a request, and derives
// from it what several parts of the API show: the names of tasks, the status of services, the
// swarm's part of docker info.
package swarmstate
