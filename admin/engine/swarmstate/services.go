package swarmstate

import (
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store"
	"skep/store/errkind"
	"skep/store/httpspec"
	"skep/store/object"
)

// FindService finds a service. One that is being removed is not found.
func FindService(s *store.Snapshot, ref string) (*object.Service, error) {
	o, err := s.Services.Find(ref)
	if err == nil && o.PendingDelete {
		return nil, errkind.Errorf(errdefs.ErrNotFound, "service %s not found", ref)
	}
	return o, err
}

// ModeOf returns a service's mode as filters name it.
func ModeOf(m swarm.ServiceMode) string {
	switch {
	case m.Global != nil:
		return "global"
	case m.ReplicatedJob != nil:
		return "replicated-job"
	case m.GlobalJob != nil:
		return "global-job"
	}
	return "replicated"
}

// ServiceStatus counts a service's tasks. Running tasks count even if they are to
// stop, so that an update that starts the new task first shows 4/3. Tasks
// on a node that is down do not count: their state is unknown. Of a job only the
// current run counts.
func ServiceStatus(s *store.Snapshot, o *object.Service) *swarm.ServiceStatus {
	if object.IsJob(o.Spec.Mode) {
		return jobStatus(s, o)
	}
	c, cutOff := s.CountTasks(o.ID), s.CountCutOff(o.ID)
	c.Running -= cutOff
	c.Desired -= cutOff
	for t := range s.Tasks.By(store.Unsettled, o.ID) {
		if t.Status.State == swarm.TaskStateRunning && IsDown(s, t.NodeID) && !t.IsPreDeploy() {
			c.Running--
		}
		if o.Spec.Mode.Global != nil && t.DesiredState == swarm.TaskStateReady && !slotIsToRun(s, t) {
			c.Desired++ // it waits for the restart delay
		}
	}
	status := &swarm.ServiceStatus{RunningTasks: uint64(c.Running)}
	if m := o.Spec.Mode.Replicated; m != nil && m.Replicas != nil {
		status.DesiredTasks = *m.Replicas
	} else if o.Spec.Mode.Global != nil {
		status.DesiredTasks = uint64(c.Desired)
	}
	return status
}

// slotIsToRun reports whether a task's slot has a task with the desired state running.
func slotIsToRun(s *store.Snapshot, t *object.Task) bool {
	for other := range s.TasksIn(t.ServiceID, store.SlotOf(t)) {
		if other.DesiredState == swarm.TaskStateRunning {
			return true
		}
	}
	return false
}

// jobStatus looks at each task, since the store does not count by run.
func jobStatus(s *store.Snapshot, o *object.Service) *swarm.ServiceStatus {
	status := new(swarm.ServiceStatus)
	completed := map[string]bool{} // by slot: a task and its replacement may both complete
	for t := range s.Tasks.By(store.ByService, o.ID) {
		if t.Superseded(o) {
			continue
		}
		if t.Completed() {
			completed[t.SlotName()] = true
			continue
		}
		if t.Status.State == swarm.TaskStateRunning && (t.DesiredState == swarm.TaskStateRunning || !IsDown(s, t.NodeID)) {
			status.RunningTasks++
		}
		if o.Spec.Mode.GlobalJob != nil && !object.Ended(t.DesiredState) {
			status.DesiredTasks++
		}
	}
	status.CompletedTasks = uint64(len(completed))
	if m := o.Spec.Mode.ReplicatedJob; m != nil && m.MaxConcurrent != nil {
		status.DesiredTasks = *m.MaxConcurrent
	}
	return status
}

// IsDown reports whether a node is down or gone. A task may be kept there, but nobody reaches it.
func IsDown(s *store.Snapshot, node string) bool {
	n, ok := s.Nodes.Get(node)
	return !ok || n.Status.State == swarm.NodeStateDown
}

// NeedsIngress reports whether a service publishes ports on all nodes, or has HTTP routes.
func NeedsIngress(spec swarm.ServiceSpec) bool {
	routes, _ := httpspec.Parse(spec.Labels) // wrong labels give none
	return len(routes) > 0 || slices.ContainsFunc(object.PortsOf(spec.EndpointSpec), object.InMesh)
}

// ExactlyNamed returns the object with a name. Unlike Find it takes no prefix of an ID.
func ExactlyNamed[O object.Object](t *store.Table[O], name string) (O, bool) {
	o, err := t.Find(name)
	return o, err == nil && store.Name(o) == name
}

// NameNetworks returns a spec whose networks have their names in place of their IDs.
func NameNetworks(s *store.Snapshot, spec swarm.ServiceSpec) swarm.ServiceSpec {
	return api.NameNetworks(spec, func(id string) string {
		if n, ok := s.Networks.Get(id); ok {
			return n.Spec.Name
		}
		return ""
	})
}
