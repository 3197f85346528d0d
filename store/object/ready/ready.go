// Package ready decides whether a new task is ready to replace an old one. There is one definition of "ready": a new
// task is ready when it serves what the old one served.
//
// Three parts of the swarm collect the evidence, and write it into the task's status. Its node looks at its sockets and
// sends it requests (exec/tasks), the leader tells that node what the old task served (manager/dispatcher), and the
// proxies count its responses to visitors (manager/judge). Updates, rollbacks, releases and "skep status" draw no
// conclusions from that evidence themselves. They call [Of].
package ready

import (
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// State says how far a task is from being ready.
type State int

const (
	// Absent means that the task has not started, has only just started, or has ended.
	Absent State = iota
	// NotServing means that its program is alive, but has not served for some time. It may be running a migration, so
	// it gets the time of [Limit].
	NotServing
	// Unproven means that it runs, and that its next responses or its first health check will decide.
	Unproven
	// Failing means that it runs, and fails its requests or its health check.
	Failing
	// Ready means that it serves what it has to.
	Ready
)

// Evidence is what the swarm knows of a task.
type Evidence struct {
	State   swarm.TaskState
	Reason  object.Reason
	Serving object.Serving
	// Response is how it has responded to its node's own requests.
	Response object.Response
	// MustAnswer is set if it has to serve although no old task may have, as in the first release of a service. Without
	// it, a task that runs has already matched its predecessor: its node would not report it as running otherwise.
	MustAnswer bool
}

// Of decides whether a task is ready.
func Of(e Evidence) State {
	switch {
	case e.State == swarm.TaskStateStarting && e.Reason == object.ReasonNotServing:
		return NotServing
	case e.State != swarm.TaskStateRunning:
		return Absent
	case e.Reason == object.ReasonFailsRequests, e.Reason == object.ReasonUnhealthy:
		return Failing
	case e.Reason == object.ReasonSilent, e.MustAnswer && e.ServesNothing():
		return NotServing
	case e.Reason == object.ReasonDoubtful, e.Reason == object.ReasonUnchecked:
		return Unproven
	}
	return Ready
}

// ServesNothing reports whether the task listens on none of its published ports, or responds on a route with a
// server error or not at all.
func (e Evidence) ServesNothing() bool {
	return e.Serving == object.ServesNoPorts || e.Response == object.RespondsNot || e.Response.IsError()
}

// Stored returns the evidence on a task in the store.
func Stored(t *object.Task) Evidence {
	return Evidence{State: t.Status.State, Reason: t.Reason, Serving: t.Serving, Response: t.Served.Response}
}

// Shown returns the evidence in a status as Docker's API shows it.
func Shown(s swarm.TaskStatus) Evidence {
	return Evidence{State: s.State, Reason: object.ReasonOf(s), Serving: object.ServingOf(s)}
}

const (
	// DefaultLimit is how long a task may be [NotServing] before its release fails.
	DefaultLimit = 10 * time.Minute
	// DefaultMonitor is the longest monitor period that a service gets without asking for it.
	DefaultMonitor = 10 * time.Second
	// shortestLimit keeps a monitor period that was chosen to catch crashes from failing a program that starts slowly.
	shortestLimit = 90 * time.Second
)

// Limit returns how long a task of a service may be [NotServing]. A monitor period above the default sets it.
func Limit(spec *swarm.ServiceSpec) time.Duration {
	if u := spec.UpdateConfig; u != nil && u.Monitor > DefaultMonitor {
		return max(u.Monitor, shortestLimit)
	}
	return DefaultLimit
}

// shortestWork is how long a process must run for its exit to look planned. A wrong command often exits with 0 at once.
const shortestWork = time.Second

// EndsByDesign reports whether a task in a state has done its work, after running for some time. Many workers exit with
// code 0 after some jobs, and rely on being restarted. A service with a port or a route is meant to keep running.
func EndsByDesign(spec *swarm.ServiceSpec, state swarm.TaskState, ran time.Duration) bool {
	isServer := len(object.PortsOf(spec.EndpointSpec)) > 0 || object.HasRoute(spec)
	return state == swarm.TaskStateComplete && !isServer && ran >= shortestWork
}
