package stackcmd

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/httpspec"
	"skep/store/labelspec"
	"skep/store/object"
)

// crashes is how many of its new tasks a service loses before it counts as failing.
const crashes = 3

// condition is how far a service has come since a deployment. The worse ones come last.
type condition int

const (
	settled condition = iota
	// waiting services are held by others, and starting ones may be what others fail for.
	waiting
	starting
	// failing services may still recover, and failed ones don't.
	failing
	failed
)

// outcome is the state of one service after a deployment.
type outcome struct {
	service   swarm.Service
	condition condition
	// state is for the user. culprit is the task whose log says why the service fails, if it has one.
	state   string
	culprit string
	// changing is set while tasks may still be made for it.
	changing bool
	// fresh is set if a task runs that the deployment has started.
	fresh bool
	// node runs one of its tasks.
	node string
}

// earlier is what the stack had before the deployment. No two clocks are compared that way.
type earlier struct {
	tasks   map[string]bool
	updates map[string]time.Time
}

func updateBegan(s swarm.Service) time.Time {
	if u := s.UpdateStatus; u != nil && u.StartedAt != nil {
		return *u.StartedAt
	}
	return time.Time{}
}

// tally sorts the tasks of a service, each list with the newest first.
type tally struct{ running, coming, completed, crashed []swarm.Task }

func (e earlier) tally(s swarm.Service, tasks []swarm.Task) (t tally) {
	slices.SortFunc(tasks, func(a, b swarm.Task) int { return b.CreatedAt.Compare(a.CreatedAt) })
	for _, task := range tasks {
		ofEarlierRun := s.JobStatus != nil && task.JobIteration != nil && *task.JobIteration != s.JobStatus.JobIteration
		switch state := task.Status.State; {
		case ofEarlierRun:
		case state == swarm.TaskStateFailed || state == swarm.TaskStateRejected:
			if !e.tasks[task.ID] || !hasSuccessor(tasks, task) {
				t.crashed = append(t.crashed, task)
			}
		case state == swarm.TaskStateComplete:
			if !hasSuccessor(tasks, task) {
				t.completed = append(t.completed, task)
			} else if !e.tasks[task.ID] && task.JobIteration == nil { // it is restarted, so it was meant to go on
				task.Status.Err = "its program ends with code 0"
				t.crashed = append(t.crashed, task)
			}
		case object.Rank(task.DesiredState) >= object.Rank(swarm.TaskStateShutdown):
		case state == swarm.TaskStateRunning:
			t.running = append(t.running, task)
		default:
			t.coming = append(t.coming, task)
		}
	}
	return t
}

// outcomeOf judges a service by its tasks. It does no I/O.
func (e earlier) outcomeOf(s swarm.Service, tasks []swarm.Task) outcome {
	t := e.tally(s, tasks)
	o := outcome{service: s, state: fmt.Sprintf("%d/%d running", len(t.running), len(t.running)+len(t.coming))}
	if len(t.running) > 0 {
		o.node = t.running[0].NodeID
	}
	o.changing = expectsMore(s, t)
	o.fresh = slices.ContainsFunc(t.running, func(t swarm.Task) bool { return !e.tasks[t.ID] })
	blame := func(c condition, state string, culprits []swarm.Task) outcome {
		o.condition, o.state = c, state
		if len(culprits) > 0 {
			o.culprit, o.state = culprits[0].ID, state+": "+culprits[0].Status.Err
		}
		return o
	}
	with := func(list []swarm.Task, is func(swarm.Task) bool) []swarm.Task {
		return slices.DeleteFunc(slices.Clone(list), func(t swarm.Task) bool { return !is(t) })
	}
	unhealthy := with(t.running, func(t swarm.Task) bool { return labelspec.IsUnhealthy(t.Status.Err) })
	unchecked := with(t.running, func(t swarm.Task) bool { return t.Status.Err == labelspec.Unchecked })
	stuck := with(t.coming, func(t swarm.Task) bool { return t.NodeID == "" && lasts(t.Status.Err) })
	held := with(t.coming, func(t swarm.Task) bool { return strings.HasPrefix(t.Status.Err, "waits for ") })
	givenUp := with(t.crashed, func(c swarm.Task) bool { return !hasSuccessor(tasks, c) })
	switch {
	case s.Spec.Labels[labelspec.Cron] != "": // a deployment does not run it
		o.state, o.changing = "scheduled", false
	case e.takenBack(s) != "":
		return blame(failed, e.takenBack(s), t.crashed)
	case len(givenUp) > 0 && len(t.running)+len(t.coming) == 0 && neverRestarted(givenUp[0]):
		return blame(failed, "failed", givenUp)
	case len(givenUp) > 0 && len(t.running)+len(t.coming) == 0: // or its successor is about to be made
		return blame(failing, "failed", givenUp)
	case len(t.crashed) >= crashes && len(t.coming) > 0:
		return blame(failing, "keeps failing", t.crashed)
	case len(unhealthy) > 0:
		return blame(failing, "unhealthy", unhealthy)
	case len(stuck) > 0:
		o = blame(failing, "pending", stuck)
		o.culprit = ""
	case len(held) > 0:
		o.condition, o.state = waiting, held[0].Status.Err
	case len(t.coming)+len(unchecked) > 0:
		o.condition = starting
	case len(t.running) == 0 && len(t.completed) > 0:
		o.state = "completed"
	}
	return o
}

// expectsMore reports whether a service is being updated, or has fewer tasks than it asks for.
func expectsMore(s swarm.Service, t tally) bool {
	if u := s.UpdateStatus; u != nil && (u.State == swarm.UpdateStateUpdating || u.State == swarm.UpdateStateRollbackStarted) {
		return true
	}
	wanted := uint64(1)
	if m := s.Spec.Mode.Replicated; m != nil && m.Replicas != nil {
		wanted = *m.Replicas
	} else if m := s.Spec.Mode.ReplicatedJob; m != nil && m.TotalCompletions != nil {
		wanted = *m.TotalCompletions
	}
	stillWorks := s.JobStatus != nil && len(t.running) > 0
	return stillWorks || uint64(len(t.running)+len(t.completed)) < wanted
}

// lasts reports whether the reason why a task has no node is one that does not pass by itself.
func lasts(why string) bool {
	passing := []string{"waits for ", "waiting for the address", " is moving ", " is being ", "not confirmed", "until a task has stopped"}
	return why != "" && !slices.ContainsFunc(passing, func(words string) bool { return strings.Contains(why, words) })
}

func neverRestarted(t swarm.Task) bool {
	return t.Spec.RestartPolicy != nil && t.Spec.RestartPolicy.Condition == swarm.RestartPolicyConditionNone
}

// takenBack says how the update that the deployment began has failed, or returns "".
func (e earlier) takenBack(s swarm.Service) string {
	if s.UpdateStatus == nil || updateBegan(s).Equal(e.updates[s.ID]) {
		return ""
	}
	switch s.UpdateStatus.State {
	case swarm.UpdateStatePaused, swarm.UpdateStateRollbackPaused:
		return "its update is paused"
	case swarm.UpdateStateRollbackCompleted:
		return "rolled back"
	default:
		return ""
	}
}

// addresses returns where a service answers: its routes, and its ports at the address of a node.
func addresses(s swarm.Service, host string) (list []string) {
	routes, _ := httpspec.Parse(s.Spec.Labels) // the swarm has taken them
	for _, r := range routes {
		scheme := "https://"
		if r.TLS == httpspec.Off {
			scheme = "http://"
		}
		list = append(list, scheme+r.Hosts[0]+strings.TrimSuffix(r.Path, "/"))
	}
	bound, _ := labelspec.Bindings(s.Spec.Labels)
	for _, p := range s.Endpoint.Ports {
		at := cmp.Or(host, "*")
		if only := labelspec.Addresses(bound, p); len(only) > 0 && !only[0].IsUnspecified() {
			at = only[0].String()
		}
		if p.PublishedPort != 0 {
			list = append(list, strings.TrimSuffix(net.JoinHostPort(at, strconv.Itoa(int(p.PublishedPort)))+"/"+string(p.Protocol), "/tcp"))
		}
	}
	return list
}
