// Package membership makes the node a member of a swarm, as a worker or a manager, and
// takes it out again.
//
// A [Membership] waits for a request to create or join a swarm, or reconnects to the swarm
// that is recorded in the keystore. While the node is a member, a cluster session
// (cluster_session.go) runs the agent, stays connected to the leader, and renews the node's
// certificate before it expires.
//
// The certificate determines the node's role. With a manager's certificate, the node also runs
// the manager role (package managerrole): the control port, a Raft replica of the store and,
// on the leader, the control loops. A promotion or demotion issues a new certificate, which
// starts or stops that role. The agent keeps running throughout.
//
// Init, Join and Leave are durable when they return, and atomic: after a crash in the middle of
// one, the node is either in the swarm or not. The package runs no containers and serves no admin API.
package membership
