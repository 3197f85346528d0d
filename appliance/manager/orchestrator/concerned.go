package orchestrator

import (
	"reflect"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/store"
	"skep/store/object"
	"skep/store/volumes"
)

// concerned adds the slots to decide on: those of changed services and tasks, those of global
// services on changed nodes, and those with tasks on a node or a volume that changed for them.
func concerned(agenda loop.Agenda, before *store.Snapshot, ch store.Changes) {
	agenda.AddServices(ch)
	for was, is := range ch.Tasks(before) {
		agenda.AddTasks(was, is)
	}
	concernedByVolumes(agenda, before, ch)
	concernedByPaths(agenda, ch)
	var nodes []string
	for _, k := range ch.Keys {
		if k.Kind != object.KindNode {
			continue
		}
		nodes = append(nodes, k.ID)
		if !reflect.DeepEqual(forTasks(before, k.ID), forTasks(ch.Snapshot, k.ID)) {
			agenda.AddTasks(slices.Collect(ch.Snapshot.Tasks.By(store.ByNode, k.ID))...)
		}
	}
	if len(nodes) == 0 {
		return
	}
	agenda.AddTasks(ch.Snapshot.CutOff()...) // a changed node may be able to take them
	for s := range ch.Snapshot.Services.All() {
		if object.IsGlobal(s.Spec.Mode) {
			for _, id := range nodes {
				agenda.Add(s.ID, store.SlotKey{Node: id})
			}
		}
	}
}

// concernedByPaths adds the global services of the stacks whose decisions have changed. They list the nodes that have
// the paths of bind mounts.
func concernedByPaths(agenda loop.Agenda, ch store.Changes) {
	for _, k := range ch.Keys {
		if k.Kind != object.KindStackDecisions {
			continue
		}
		for s := range ch.Snapshot.Services.All() {
			if !object.IsGlobal(s.Spec.Mode) || s.Spec.Labels[volumes.StackLabel] != k.ID {
				continue
			}
			for n := range ch.Snapshot.Nodes.All() {
				agenda.Add(s.ID, store.SlotKey{Node: n.ID})
			}
		}
	}
}

// forTasks returns what of a node matters to replicated tasks on it. A new leader or a new
// root changes all nodes, but nothing of this.
func forTasks(s *store.Snapshot, id string) *object.Node {
	n, ok := s.Nodes.Get(id)
	if !ok || n.Status.State == swarm.NodeStateDown {
		return n
	}
	part := new(object.Node)
	part.Spec, part.Status.Addr, part.Description = n.Spec, n.Status.Addr, n.Description
	part.Homes = n.Homes
	part.Description.TLSInfo = swarm.TLSInfo{}
	return part
}
