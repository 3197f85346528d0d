package endpoints_test

import (
	"fmt"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

func TestState_ATaskThatWaitsForItsPortsServesWhileNoOtherDoes(t *testing.T) {
	w, f := edgeWorld(t), newFollower("n1")
	s := service("s", "net")
	publish(s)
	w.put(network("net"), s, revision("s"))
	next := func(status swarm.TaskStatus, ports int) *object.Task {
		n := task("next", "s", "n1", swarm.TaskStateStarting, swarm.TaskStateRunning, "net", "ingress")
		status.State = swarm.TaskStateStarting
		n.SetStatus(status)
		n.Ports = s.Endpoint.Ports[:ports]
		return n
	}
	other := func(desired swarm.TaskState) *object.Task {
		return task("other", "s", "n2", swarm.TaskStateRunning, desired, "net", "ingress")
	}
	responding := func(response object.Response) *object.Task {
		n := task("next", "s", "n1", swarm.TaskStateRunning, swarm.TaskStateRunning, "net", "ingress")
		n.Replaces, n.Served.Response = "other", response
		return n
	}
	condemned := responding(object.RespondsWithError)
	condemned.Explain(object.ReasonFailsRequests, "")
	lacking := swarm.TaskStatus{Err: object.NotServing + "does not listen on port 81 yet"}
	for _, step := range []struct {
		name   string
		change *object.Task
		want   string // its state on its own network, and in the mesh
	}{
		{"it may wait for its health check", next(swarm.TaskStatus{}, 2), "prepared prepared"},
		{"it waits for its ports", next(swarm.TaskStatus{Message: object.ServesNotYet.Message()}, 2), "active prepared"},
		{"it lacks its only port", next(lacking, 1), "active prepared"},
		{"it lacks one of two", next(lacking, 2), "active active"},
		{"another task runs", other(swarm.TaskStateRunning), "prepared prepared"},
		{"that one is stopped", other(swarm.TaskStateShutdown), "active active"},
		{"it responds well", responding(object.RespondsWell), "active active"},
		{"it responds with errors, and no other task runs", responding(object.RespondsWithError), "active active"},
		{"another does", other(swarm.TaskStateRunning), "active prepared"},
		{"it has failed, and is not stopped yet", condemned, "active prepared"},
		{"it recovers", responding(object.RespondsWell), "active active"},
	} {
		w.put(step.change)
		w.follow()
		v := f.hear(t, w.state)
		if got := fmt.Sprint(v.Networks["net"].Endpoints["next"].State, " ", v.Networks["ingress"].Endpoints["next"].State); got != step.want {
			t.Errorf("%s: got %s, want %s", step.name, got, step.want)
		}
	}
	goesOn := object.Copy(s)
	goesOn.Spec.UpdateConfig = &swarm.UpdateConfig{FailureAction: swarm.UpdateFailureActionContinue}
	w.put(goesOn, condemned)
	w.follow()
	if got := f.hear(t, w.state).Networks["ingress"].Endpoints["next"].State; got != "active" {
		t.Errorf("a failed task that keeps running is %s", got)
	}
}
