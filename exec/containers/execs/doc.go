// Package execs runs further processes in running containers: those of docker exec, and health
// checks. Each has a shim of its own.
//
// The file health.go has the rules of health checks: which command runs and when, and what its results
// mean. It runs nothing itself.
//
// The file announce.go turns changes of containers into events of the Engine API.
package execs
