package orchestrator

import (
	"reflect"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/store"
	"skep/store/object"
)

// Concerned returns the IDs of the services to decide on: those of [loop.Services], global
// services if a node changed, and those with tasks on a node that changed for them.
func Concerned(prev *store.Snapshot, ch store.Changes) []string {
	ids, nodes := loop.Services(prev, ch), false
	for _, k := range ch.Keys {
		if k.Kind != object.KindNode {
			continue
		}
		nodes = true
		if prev != nil && reflect.DeepEqual(forTasks(prev, k.ID), forTasks(ch.Snapshot, k.ID)) && prev.Get(k.Kind, k.ID) != nil {
			continue
		}
		for t := range ch.Snapshot.Tasks.By(store.ByNode, k.ID) {
			ids = append(ids, t.ServiceID)
		}
	}
	if nodes {
		for s := range ch.Snapshot.Services.All() {
			if object.IsGlobal(s.Spec.Mode) {
				ids = append(ids, s.ID)
			}
		}
	}
	return ids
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
	part.Description.TLSInfo = swarm.TLSInfo{}
	return part
}
