// Package membership makes the node a member of a swarm, as a worker or a manager, and
// takes it out again.
//
// A [Membership] waits for a swarm to found or to join, or takes up the one
// that the keystore names. A cluster session (cluster_session.go) is an agent, a session
// with the leader, and a certificate that is renewed in time. While
// the certificate is a manager's there is also the manager role (package managerrole):
// the control port, a replica of the store and, while it leads, the loops. A
// promotion or a demotion is a new certificate, on which that role starts or
// ends; the agent goes on all the time.
//
// The package promises that what Init, Join and Leave did is on the disk when
// they return, and that a node which stopped in the middle of any of them is
// either in the swarm or not. It runs no containers and serves no admin API.
package membership
