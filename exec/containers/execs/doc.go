// Package execs runs additional processes in running containers: those of docker exec, and health checks. Each process
// has a shim of its own as its parent, as the container's main process does.
//
// The rules of health checks are in health.go: which command runs and when, and what its results mean. That file runs
// nothing itself. announce.go turns changes of containers into events of the Engine API.
package execs
