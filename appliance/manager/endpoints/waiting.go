package endpoints

// A node reports a task as running only when it serves its ports. That is a guess at what the user
// wants, so it must not take anything away: while a service has no running task, those that wait for
// their ports get its name and its connections. Some programs listen only after they have reached
// themselves by that name, and a new version may have turned one of two listeners off.

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

// waitsForPorts reports whether a task would be running, if its node did not wait for its ports.
func waitsForPorts(t *object.Task) bool {
	waits := t.Serving == object.ServesNotYet || t.Reason == object.ReasonNotServing
	return waits && t.Status.State == swarm.TaskStateStarting
}

// mayServeSome reports whether a task that waits for its ports might already serve connections from outside.
// That takes several ports, since at least one is not served. If the user has given a route a check, the
// task gets no connections early.
func mayServeSome(t *object.Task, rev *object.Revision) bool {
	return t.Reason == object.ReasonNotServing && rev != nil && len(rev.Checks) == 0 && len(t.Ports)+len(rev.Routed) > 1
}

// waiting knows the tasks whose endpoints depend on the other tasks of their service.
type waiting struct {
	// running counts the active tasks that run, by service. tasks has those that wait for their ports.
	running map[string]int
	tasks   map[string]map[store.Key]bool
}

// note moves a container from one state to another. It returns the tasks to derive again.
func (w *waiting) note(k store.Key, was, now *attachedContainer) (affected map[store.Key]bool) {
	service := max(was.service, now.service) // either may be empty
	if now.waits && w.tasks[service] == nil {
		w.tasks[service] = map[store.Key]bool{}
	}
	if now.waits {
		w.tasks[service][k] = true
	} else {
		delete(w.tasks[service], k)
		if len(w.tasks[service]) == 0 {
			delete(w.tasks, service)
		}
	}
	switch {
	case now.serves && !was.serves:
		w.running[service]++
		if w.running[service] == 1 {
			return w.tasks[service]
		}
	case was.serves && !now.serves:
		w.running[service]--
		if w.running[service] == 0 {
			delete(w.running, service)
			return w.tasks[service]
		}
	}
	return nil
}

// updateContainers derives the containers that have changed. Tasks that wait for their ports come last,
// when the others of their service are counted.
func (r *round) updateContainers() {
	last := map[store.Key]bool{}
	for k := range r.dirtyAttached {
		if t, ok := r.snap.Tasks.Get(k.ID); ok && k.Kind == object.KindTask && waitsForPorts(t) {
			last[k] = true
			continue
		}
		for other := range r.updateContainer(k) {
			last[other] = true
		}
	}
	for k := range last {
		r.updateContainer(k)
	}
}
