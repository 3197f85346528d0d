// Package problems describes what is wrong with a node and its swarm, and what to do about it. [All] returns every
// problem, and [Find] leaves out those that a user has acknowledged. They are shown by skep status, docker info and
// GET /skep/problems.
//
// Each part of a node and each feature finds its own problems, and passes them in [Facts.Own] or [Facts.Checks]. This
// package has the table of their kinds, and only the checks that need no more than Docker's nodes, services and tasks.
//
// To add a problem:
//
//  1. Add its [Kind] to kinds.go, and its [Definition] to a group in one of the files table_*.go.
//  2. Return New(kind, name, arguments of the sentence...) from the part that finds it.
//  3. If it is known when it began, add [Problem.WithSince]. If one subject can have the
//     problem several times, add [Problem.WithPart].
//  4. Run make reference, and add a row to the table of the check's test.
package problems

import (
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store/object"
)

// Facts are one look at a node and its swarm: what all checks share, and the problems that the parts have found. Zero
// fields are unknown and cause no problem.
type Facts struct {
	Now time.Time
	// Info is the node's state in its swarm.
	Info swarm.Info
	// Stale is set if there is no leader. The fields about the swarm may then be old.
	Stale   bool
	Self    Self
	Network *object.NetworkHealth

	// Nodes, Services (with their status), Tasks and Volumes are empty on workers. Tasks need not have those of a
	// service that is well, nor a running one that is the only task of its slot.
	Nodes    []swarm.Node
	Services []swarm.Service
	Tasks    []swarm.Task
	Volumes  []api.Volume
	// StateSince is when the state of each node that is not ready last changed, and Progress that of each service, by ID.
	StateSince map[string]time.Time
	Progress   map[string]Progress

	// Own are the problems that this node's parts have found. A report to the leader is cut at its end.
	Own []Problem
	// Checks find further problems of the swarm.
	Checks []func(Facts) []Problem
	// Reports are what the other nodes find of themselves; empty on workers.
	Reports Reports
	// Acknowledged has the stored acknowledgements. A worker has only those of its own problems.
	Acknowledged []object.Acknowledgement
	// Memory has the starts of the problems that earlier looks have found. [Find] updates it. It may be nil.
	Memory *Memory

	// checked has the results of Checks, once they have run.
	checked []Problem
}

// Self is what decides the advice that this node gives.
type Self struct {
	// Name is the node's host name.
	Name string
	// Image is set if the machine runs the OS image, and Rehearsal if the swarm was restored for practice.
	Image, Rehearsal bool
	// Alone is how long the node has had no session with a leader, once that is a problem.
	Alone time.Duration
	// RecoveryAdvice says, on a manager without a leader, where to recover the swarm if its majority is lost.
	RecoveryAdvice string
	// RouterAdvice says what to do if the address of the node's NAT router has changed.
	RouterAdvice []string
}
