package endpoints

import (
	"maps"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

// During an update, a node reports a new task as running only when it listens on its ports, and normally only running
// tasks get their service's DNS name and connections. That wait could cause an outage: some programs listen only
// after they have reached themselves by that name, and a new version may have turned one of two listeners off. So
// while a service has no running task, the tasks that wait for their ports get its name and its connections.
//
// The endpoint of such a task thus depends on the other tasks of its service, and this file tracks when it has to be
// derived again.

// waitsForPorts reports whether a task would be running, if its node did not wait for its ports.
func waitsForPorts(t *object.Task) bool {
	waits := t.Serving == object.ServesNotYet || t.Reason == object.ReasonNotServing
	return waits && t.Status.State == swarm.TaskStateStarting
}

// givesErrors reports whether a task that replaces another responds to its node with server errors, or has failed its
// requests: that verdict replaces the node's report. While another task does better, the proxies send it no visitors.
func givesErrors(t *object.Task) bool {
	fails := t.Served.Response.IsError() || t.Reason == object.ReasonFailsRequests
	return t.Status.State == swarm.TaskStateRunning && t.Replaces != "" && fails
}

// needsTrafficToRecover reports whether a task is marked as failing requests but keeps running, because its update
// tolerates failures. Only successful requests can clear that mark.
func needsTrafficToRecover(snap *store.Snapshot, t *object.Task) bool {
	svc, ok := snap.Services.Get(t.ServiceID)
	if t.Reason != object.ReasonFailsRequests || !ok {
		return false
	}
	update := svc.Spec.UpdateConfig
	return update != nil && (update.FailureAction == swarm.UpdateFailureActionContinue || update.MaxFailureRatio > 0)
}

// dependsOnOthers reports whether the endpoints of a task depend on the other tasks of its service.
func dependsOnOthers(t *object.Task) bool { return waitsForPorts(t) || givesErrors(t) }

// waitsForPrivatePorts reports whether a task waits for its ports, none of which is published or has a route. The replicas
// of a clustered program often listen only once they have found each other and themselves in DNS. Such a task is therefore
// listed under [peerNames], while the service's own name and its virtual address still lead to the tasks that are ready.
func waitsForPrivatePorts(t *object.Task, rev *object.Revision) bool {
	return waitsForPorts(t) && rev != nil && len(t.Ports) == 0 && len(rev.Routed) == 0
}

// peerNames returns the names that list the tasks of a service.
func peerNames(service string, aliases []string) []string {
	names := []string{"tasks." + service}
	for _, alias := range aliases {
		names = append(names, "tasks."+alias)
	}
	return names
}

// mayServeSome reports whether a task that waits for its ports might already serve connections from outside.
// That takes several ports, since at least one is not served. If the user has given a route a check, the
// task gets no connections early.
func mayServeSome(t *object.Task, rev *object.Revision) bool {
	return t.Reason == object.ReasonNotServing && rev != nil && len(rev.Checks) == 0 && len(t.Ports)+len(rev.Routed) > 1
}

// waiting knows the tasks whose endpoints depend on the other tasks of their service.
type waiting struct {
	// running counts the active tasks that run, by service. tasks has those for which [dependsOnOthers] holds.
	running map[string]int
	tasks   map[string]map[store.Key]bool
}

// note updates the counts for the container k, whose state changes from before to after. If its service thereby gets
// its first running task or loses its last, note returns the service's waiting tasks, whose endpoints change.
func (w *waiting) note(k store.Key, before, after *attachedContainer) (affected map[store.Key]bool) {
	service := max(before.service, after.service) // either may be empty
	if after.waits && w.tasks[service] == nil {
		w.tasks[service] = map[store.Key]bool{}
	}
	if after.waits {
		w.tasks[service][k] = true
	} else {
		delete(w.tasks[service], k)
		if len(w.tasks[service]) == 0 {
			delete(w.tasks, service)
		}
	}
	switch {
	case after.serves && !before.serves:
		w.running[service]++
		if w.running[service] == 1 {
			return w.tasks[service]
		}
	case before.serves && !after.serves:
		w.running[service]--
		if w.running[service] == 0 {
			delete(w.running, service)
			return w.tasks[service]
		}
	}
	return nil
}

// updateContainers derives the endpoints of the containers that have changed. Tasks that wait for their ports come
// last, when the running tasks of their service have been counted.
func (r *round) updateContainers() {
	last := map[store.Key]bool{}
	for k := range r.dirtyAttached {
		if t, ok := r.snap.Tasks.Get(k.ID); ok && k.Kind == object.KindTask && dependsOnOthers(t) {
			last[k] = true
			continue
		}
		for other := range r.updateContainer(k) {
			last[other] = true
		}
	}
	// One of these may have been the last that served. They never serve afterwards, so one more pass is enough.
	again := map[store.Key]bool{}
	for k := range last {
		maps.Copy(again, r.updateContainer(k))
	}
	for k := range again {
		r.updateContainer(k)
	}
}
