package release

import (
	"fmt"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store/labelspec"
	"skep/store/object"
)

type option func(*swarm.ServiceSpec)

// specOf returns the spec of a service of the stack s.
func specOf(name, image string, options ...option) swarm.ServiceSpec {
	spec := swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image}}}
	spec.Name, spec.Labels = "s_"+name, map[string]string{}
	for _, o := range options {
		o(&spec)
	}
	return spec
}

func after(name string) option {
	return func(s *swarm.ServiceSpec) { s.Labels[labelspec.After] = name }
}

func constraint(text string) option {
	return func(s *swarm.ServiceSpec) { s.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{text}} }
}

func job(s *swarm.ServiceSpec) {
	s.Mode.ReplicatedJob = &swarm.ReplicatedJob{}
	s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
}

// stateOf returns a swarm of the node n1 in which each service has a task that runs, or has completed.
func stateOf(specs ...swarm.ServiceSpec) State {
	node := swarm.Node{Spec: swarm.NodeSpec{Availability: swarm.NodeAvailabilityActive}, Status: swarm.NodeStatus{State: swarm.NodeStateReady}}
	node.Description.Hostname, node.Description.Resources.MemoryBytes = "n1", 1000
	s := State{Nodes: []swarm.Node{node}}
	for _, spec := range specs {
		s.put(spec)
	}
	return s
}

// put creates or updates a service, and gives it a task that does well.
func (s *State) put(spec swarm.ServiceSpec) {
	live := s.Service(spec.Name)
	if live == nil {
		s.Services = append(s.Services, swarm.Service{ID: spec.Name})
		live = &s.Services[len(s.Services)-1]
	}
	live.Spec = spec
	if !object.IsJob(spec.Mode) {
		s.setTasks(spec.Name, "running")
		return
	}
	next := swarm.JobStatus{}
	if live.JobStatus != nil {
		next.JobIteration.Index = live.JobStatus.JobIteration.Index + 1
	}
	live.JobStatus = &next
	s.setTasks(spec.Name, "complete")
}

// setTasks gives a service's slot other tasks, the oldest first, with higher versions than all before. Each is
// "STATE" or "STATE REASON", and one that is not up to date begins with "old ".
func (s *State) setTasks(service string, tasks ...string) {
	live, version := s.Service(service), uint64(0)
	var kept []Task
	for _, t := range s.Tasks {
		if version = max(version, t.Version.Index); t.ServiceID != service {
			kept = append(kept, t)
		}
	}
	for i, text := range tasks {
		text, isOld := strings.CutPrefix(text, "old ")
		state, reason, _ := strings.Cut(text, " ")
		t := swarm.Task{ID: fmt.Sprint("t", i), ServiceID: service, Slot: 1, DesiredState: swarm.TaskStateRunning, Spec: live.Spec.TaskTemplate}
		t.Status = swarm.TaskStatus{State: swarm.TaskState(state), Err: "error of " + t.ID}
		t.CreatedAt, t.Version.Index = time.Unix(int64(i), 0), version+1
		if live.JobStatus != nil {
			t.JobIteration = new(live.JobStatus.JobIteration)
		}
		kept = append(kept, Task{Task: api.Task{Task: t, Reason: object.Reason(reason)}, UpToDate: !isOld})
	}
	s.Tasks = kept
}

func plan(last *object.Release, now State, specs ...swarm.ServiceSpec) Planned {
	return Plan(last, Wanted{Stack: "s", Services: specs}, now)
}

// succeeded returns a release that has made some services.
func succeeded(number uint64, specs ...swarm.ServiceSpec) *object.Release {
	r := plan(nil, State{}, specs...).Release
	r.Number, r.Outcome, r.By, r.Role = number, object.Succeeded, "alice", "admin"
	for i := range r.Steps {
		r.Steps[i].Sent = true
	}
	return r
}

// actions returns the steps of a release as "ACTION SERVICE, …".
func actions(r *object.Release) string {
	var list []string
	for _, step := range r.Steps {
		list = append(list, string(step.Action)+" "+strings.TrimPrefix(step.Name, "s_"))
	}
	return strings.Join(list, ", ")
}
