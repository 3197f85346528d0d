// Package release deploys a stack: it plans what changes, sends the services in order, and judges the result.
//
// [Plan] is a pure function of the last release, the wanted services and the swarm. A [Runner] carries
// a plan out through Docker's API, so every check of a service applies to it. The leader runs it for
// the releases that the swarm stores. For a swarm that cannot store them, the client runs the same code.
//
// A runner keeps nothing important in memory: the release says which steps are sent. Each step is
// sent once, so a release never undoes a rollback or a change that came after it.
package release
