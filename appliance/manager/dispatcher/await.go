package dispatcher

import (
	"cmp"
	"slices"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/replace"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// Two instructions for a starting task depend on the rest of its service, which only the leader sees. The dispatcher
// adds them to the copy of the task that it sends to the node, and they are never stored: the ports that the task
// must listen on before it counts as running (withAwait), and whether the service's name resolves to the task itself
// (withNames). A node gets each only if its format level, the version of the messages that it can decode, is high
// enough.

// withAwait returns t with the ports that it has to serve before it counts as running. Without this, an update would
// stop the next old task while the new one still refuses connections. The ports are those of its HTTP routes and
// those that its predecessor published or listened on.
//
// The task has to serve all of them only if the predecessor did, no port moves, and another task serves meanwhile.
// Otherwise any one of them is enough.
func withAwait(snap *store.Snapshot, t *object.Task, rev *object.Revision) *object.Task {
	starts := object.Rank(t.Status.State) < object.Rank(swarm.TaskStateRunning)
	if !starts {
		return t
	}
	svc, ok := snap.Services.Get(t.ServiceID)
	if !ok || !replace.UpdateActive(svc.UpdateStatus) {
		return t
	}
	old := replace.Predecessor(snap.TasksIn(t.ServiceID, store.SlotOf(t)), t)
	if old == nil || old.Serving == object.ServesNoPorts {
		return t
	}
	if _, ok := snap.Nodes.Get(old.NodeID); !ok {
		return t // its node is gone
	}
	// A port that the update publishes for the first time may be one that nothing ever listens on.
	await := &object.Await{TCP: slices.Clone(rev.Routed), Any: old.Serving == object.ServesSomePorts || !othersServe(snap, svc, t)}
	for _, p := range old.Ports {
		if p.Protocol == network.UDP {
			await.UDP = append(await.UDP, uint16(p.TargetPort))
		} else {
			await.TCP = append(await.TCP, uint16(p.TargetPort))
		}
	}
	served := old.Served
	await.TCP = withoutMovedPorts(append(await.TCP, served.Ports...), old, t, snap.Revision(old.ServiceID, old.SpecVersion), rev)
	if movesPort(old, t) {
		for _, p := range t.Ports {
			await.TCP = append(await.TCP, uint16(p.TargetPort))
		}
		await.Any = true
	}
	if served.Response == object.RespondsNot || served.Response == object.RespondsUnavailable { // the new task may do the same
		await.TCP = slices.DeleteFunc(await.TCP, func(port uint16) bool { return slices.Contains(rev.Routed, port) })
	}
	if len(await.TCP)+len(await.UDP) == 0 {
		return t
	}
	sent := *t
	sent.Await = await
	return &sent
}

// declaredPorts returns the ports that a task publishes or has routes to.
func declaredPorts(t *object.Task, rev *object.Revision) []uint16 {
	ports := slices.Clone(rev.Routed)
	for _, p := range t.Ports {
		ports = append(ports, uint16(p.TargetPort))
	}
	return ports
}

// withoutMovedPorts removes the ports that an update may have moved away from. If it declares a port that the old task's
// spec did not, only those count that it still declares: the image may expose the old port for ever, as one that is based
// on nginx does. before may be nil.
func withoutMovedPorts(ports []uint16, old, next *object.Task, before, after *object.Revision) []uint16 {
	before = cmp.Or(before, &object.Revision{})
	had, has := declaredPorts(old, before), declaredPorts(next, after)
	exposed := after.Service.Labels[labelspec.Expose]
	exposesOthers := exposed != "" && exposed != before.Service.Labels[labelspec.Expose]
	declaresNewPort := slices.ContainsFunc(has, func(port uint16) bool { return !slices.Contains(had, port) })
	if !declaresNewPort && !exposesOthers {
		return ports
	}
	return slices.DeleteFunc(ports, func(port uint16) bool {
		return !slices.Contains(has, port) && !labelspec.Exposes(after.Service.Labels, port)
	})
}

// othersServe reports whether another task of the service goes on running while t starts.
func othersServe(snap *store.Snapshot, svc *object.Service, t *object.Task) bool {
	// In a large service it costs too much to read all tasks for each new one, so we assume that some go on.
	// If they do all stop at once, package endpoints still sends connections to the new ones.
	const many = 100
	if running := snap.CountTasks(svc.ID).Running; running == 0 || running > many {
		return running > many
	}
	overlaps := replace.StartsFirst(snap, svc)
	for o := range snap.Tasks.By(store.ByService, svc.ID) {
		runs := o.Status.State == swarm.TaskStateRunning && o.DesiredState == swarm.TaskStateRunning && !o.IsPreDeploy()
		if runs && (overlaps || store.SlotOf(o) != store.SlotOf(t)) {
			return true
		}
	}
	return false
}

// withNames returns t with OwnsNames set if it is the only task of a stack's service. Under Compose, the name of a
// service resolves to its container, and a program may listen at that name. In a swarm it would resolve to a virtual
// address, which can't be bound.
func withNames(snap *store.Snapshot, t *object.Task, rev *object.Revision) *object.Task {
	starts := object.Rank(t.Status.State) < object.Rank(swarm.TaskStateRunning)
	if !starts || rev.Service.Labels[labelspec.Stack] == "" || t.IsPreDeploy() {
		return t
	}
	svc, ok := snap.Services.Get(t.ServiceID)
	if !ok {
		return t
	}
	// Replicas may use the name to find each other.
	if m := svc.Spec.Mode.Replicated; m == nil || m.Replicas != nil && *m.Replicas > 1 {
		return t
	}
	sent := *t
	sent.OwnsNames = true
	return &sent
}

// movesPort reports whether an update leads a published port to another port of the container.
func movesPort(old, t *object.Task) bool {
	return slices.ContainsFunc(old.Ports, func(before swarm.PortConfig) bool {
		return slices.ContainsFunc(t.Ports, func(after swarm.PortConfig) bool {
			return before.PublishedPort != 0 && after.PublishedPort == before.PublishedPort && after.Protocol == before.Protocol && after.TargetPort != before.TargetPort
		})
	})
}
