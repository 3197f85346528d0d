package allocator

import (
	"cmp"
	"maps"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/net/endpoint"
	"skep/store/fixedip"
	"skep/store/labelspec"
	"skep/store/object"
)

// newTasks allocates the addresses of a service's new tasks and makes the tasks pending.
// why is what the service itself lacks, if anything. A task that has to stay new gets the
// reason in its status; then newTasks returns true.
func (r *round) newTasks(svc *object.Service, why string) (waits bool) {
	var spec *swarm.TaskSpec
	var of swarm.Version
	mesh := publishes(svc.Endpoint.Ports)
	for _, t := range r.tasksOf(svc) {
		if spec == nil || of != t.SpecVersion {
			spec, of = r.taskSpec(svc, t), t.SpecVersion
		}
		var networks []object.TaskNetwork
		reason, detail := object.ReasonUnplaceable, why
		if detail == "" {
			reason, detail = object.ReasonDelayed, r.awaitsHandover(t)
		}
		if detail == "" {
			reason = object.ReasonUnplaceable
			networks, detail = r.taskNetworks(t, spec, mesh && !t.IsPreDeploy() || r.routed(t))
		}
		waits = waits || detail != ""
		if detail == "" {
			reason = object.ReasonNone
		} else if t.Says(detail) {
			continue
		}
		t = t.Clone().(*object.Task)
		t.Status.Timestamp = r.now
		t.Explain(reason, detail)
		if detail == "" {
			t.Status.State, t.Status.Message = swarm.TaskStatePending, "pending task scheduling"
			t.Networks = networks
			if !t.IsPreDeploy() {
				t.Ports = r.taskPorts(svc, t)
			}
		}
		r.changes.Update = append(r.changes.Update, t)
	}
	return waits
}

// taskPorts returns the service's ports for a new task. A task of an earlier revision gets no port in
// host mode that has been limited to addresses or become private since, because its node would open it to all.
func (r *round) taskPorts(svc *object.Service, t *object.Task) []swarm.PortConfig {
	ports := slices.Clone(svc.Endpoint.Ports)
	own, now := r.snap.Revision(t.ServiceID, t.SpecVersion), r.snap.Revision(svc.ID, svc.SpecVersion)
	if own == nil || now == nil {
		return ports
	}
	return slices.DeleteFunc(ports, func(p swarm.PortConfig) bool {
		isNewlyBound := labelspec.Addresses(now.Bound, p) != nil && labelspec.Addresses(own.Bound, p) == nil
		isNewlyPrivate := now.Private.Has(p) && !own.Private.Has(p)
		return !object.InMesh(p) && (isNewlyBound || isNewlyPrivate)
	})
}

// tasksOf returns a service's new tasks in the order of their slots, so that their
// addresses are in order, too.
func (r *round) tasksOf(svc *object.Service) []*object.Task {
	return slices.SortedFunc(maps.Keys(r.ledger.fresh[svc.ID]), func(a, b *object.Task) int {
		return cmp.Or(cmp.Compare(a.Slot, b.Slot), cmp.Compare(a.ID, b.ID))
	})
}

// taskSpec returns the spec of a task's revision.
func (r *round) taskSpec(svc *object.Service, t *object.Task) *swarm.TaskSpec {
	if rev := r.snap.Revision(t.ServiceID, t.SpecVersion); rev != nil {
		return &rev.Spec
	}
	return &svc.Spec.TaskTemplate
}

// routed reports whether the HTTP proxy is to reach a task.
func (r *round) routed(t *object.Task) bool {
	rev := r.snap.Revision(t.ServiceID, t.SpecVersion)
	return rev != nil && len(rev.Routed) > 0
}

// taskNetworks returns a new task's network attachments, or why one of them is not
// possible; then it gets none.
func (r *round) taskNetworks(task *object.Task, spec *swarm.TaskSpec, mesh bool) (out []object.TaskNetwork, why string) {
	ids, why := r.networksOf(spec.Networks, mesh)
	if len(ids) > 1 && mesh { // the mesh's is a task's last
		ids = append(ids[1:], ids[0])
	}
	mark := len(r.ledger.given)
	for _, id := range ids {
		var s *space
		if s, why = r.space(id); why != "" {
			break
		}
		n := object.TaskNetwork{ID: id}
		fixed := fixedip.On(spec, id)
		if task.IsPreDeploy() { // it runs beside the service's task
			fixed = nil
		}
		if n.Addresses, why = r.takeForTask(s, task.ServiceID, fixed, disablesIPv6(spec, id)); why != "" {
			break
		}
		for _, t := range spec.Networks {
			if t.Target == id {
				n.Aliases = append(n.Aliases, t.Aliases...)
			}
		}
		out = append(out, n)
	}
	if why != "" {
		r.ledger.undo(mark)
		return nil, why
	}
	return out, ""
}

// disablesIPv6 reports whether a task turns IPv6 off on a network.
func disablesIPv6(spec *swarm.TaskSpec, network string) bool {
	var options endpoint.Options
	for _, n := range spec.Networks {
		if n.Target == network {
			options = n.DriverOpts
		}
	}
	return spec.ContainerSpec != nil && options.DisablesIPv6(spec.ContainerSpec.Sysctls)
}
