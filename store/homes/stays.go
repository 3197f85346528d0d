package homes

import (
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
	swarmvolumes "skep/store/volumes"
)

// A task cannot take local data to another node. If no other task has that data, it therefore stays on its node even if
// that is drained, and waits for it if it is lost.

// Exclusive reports whether each task of a replicated service has a volume or directory to itself. Replicas that mount
// the same name do not: they have a volume on each node so that they can do without any one node.
func Exclusive(svc *object.Service, name string) bool {
	return svc.Spec.Mode.Replicated != nil && (single(svc) || bySlot(name))
}

// Awaited reports whether a task must not start on another node than that of a trace.
func Awaited(s *store.Snapshot, tr Trace) bool {
	svc, ok := s.Services.Get(tr.Task.ServiceID)
	return ok && Exclusive(svc, tr.Volume) && !givenUp(s, svc, tr) && !choosesOtherCopy(s, svc, tr)
}

// choosesOtherCopy reports whether the constraints of svc exclude the node of a trace, and allow another one on which tasks
// have used the same name. That is how a user returns to data that was left behind, or joins data that is split.
func choosesOtherCopy(s *store.Snapshot, svc *object.Service, tr Trace) bool {
	placement := object.NewPlacement(svc.Spec.TaskTemplate.Placement)
	allows := func(node string) bool {
		n, ok := s.Nodes.Get(node)
		return ok && placement.Allows(n)
	}
	if _, isMember := s.Nodes.Get(tr.Task.NodeID); !isMember || allows(tr.Task.NodeID) {
		return false
	}
	name := Name(s, tr)
	for n := range s.Nodes.All() {
		if allows(n.ID) && slices.Contains(Marked(n), name) {
			return true
		}
	}
	for other := range s.Services.All() {
		if slices.ContainsFunc(usesOf(s, other), func(use Trace) bool { return allows(use.Task.NodeID) && Name(s, use) == name }) {
			return true
		}
	}
	return false
}

// Stays returns the name of the local data without which the successor of a task would not start, or "".
func Stays(s *store.Snapshot, t *object.Task) string {
	if tr, found := AwaitedTrace(s, t); found {
		return Name(s, tr)
	}
	return ""
}

// AwaitedTrace returns the trace of the data that [Stays] names.
func AwaitedTrace(s *store.Snapshot, t *object.Task) (_ Trace, found bool) {
	for _, volume := range VolumesOf(s, t) {
		if tr := (Trace{t, volume}); Awaited(s, tr) {
			return tr, true
		}
	}
	return Trace{}, false
}

// Excluded returns a trace of local data on a node that the placement of old allows, and that of spec does not. old is
// nil for a new service, which may inherit the data of a removed one.
func Excluded(s *store.Snapshot, old *object.Service, spec swarm.ServiceSpec) (_ Trace, found bool) {
	svc := draftOf(s, spec)
	if !MountsData(&spec.TaskTemplate) || object.ScaledToZero(&spec) {
		return Trace{}, false
	}
	for _, tr := range homesOf(s, svc) {
		n, ok := s.Nodes.Get(tr.Task.NodeID)
		if !ok || !Exclusive(svc, tr.Volume) || swarmvolumes.Named(s, Name(s, tr)) != nil {
			continue
		}
		wasAllowed := old == nil || object.NewPlacement(old.Spec.TaskTemplate.Placement).Allows(n)
		if wasAllowed && !object.NewPlacement(spec.TaskTemplate.Placement).Allows(n) && !choosesOtherCopy(s, svc, tr) {
			return tr, true
		}
	}
	return Trace{}, false
}

// LeavesOnlyNode returns the ID of the only node on which a global service runs, if spec would run it on others instead. old
// may be nil.
func LeavesOnlyNode(s *store.Snapshot, old *object.Service, spec *swarm.ServiceSpec) (node string, leaves bool) {
	if old == nil || spec.Mode.Global == nil {
		return "", false
	}
	running := Running(s, old)
	if len(running) != 1 {
		return "", false
	}
	placement := object.NewPlacement(spec.TaskTemplate.Placement)
	n, isMember := s.Nodes.Get(running[0])
	isExcluded := isMember && object.NewPlacement(old.Spec.TaskTemplate.Placement).Allows(n) && !placement.Allows(n)
	// Without any node, the service is only switched off.
	return running[0], isExcluded && slices.ContainsFunc(slices.Collect(s.Nodes.All()), placement.Allows)
}

// Claim returns n with a mark that leads the only task of a service to a volume on it, or nil if it has no space for one.
func Claim(n *object.Node, service string, volumes []string) *object.Node {
	h, had := n.Home(service, 1)
	if !had && !hasRoom(n) {
		return nil
	}
	n = object.Copy(n)
	n.SetHome(object.Home{Service: service, Slot: 1, Volumes: slices.Concat(h.Volumes, volumes)})
	return n
}

// LastNode returns the ID of the node on which the slot of a task last ran, or "".
func LastNode(s *store.Snapshot, t *object.Task) string {
	if ran := latestFirst(s.TasksIn(t.ServiceID, store.SlotOf(t)), Ran); len(ran) > 0 {
		return ran[0].NodeID
	}
	return ""
}
