package pool

import (
	"slices"

	"skep/admin/engine/poolapi"
	"skep/store"
	"skep/store/object"
)

// step is what is to be done for a record.
type step struct {
	// replace makes a container on another node; start starts the current one.
	replace, start bool
	// remove are replaced containers whose nodes are back.
	remove []object.Instance
}

// plan updates a record from the inventories of the healthy nodes, by node ID, and returns the
// next step. A node that does not answer has not failed until the swarm says that it is down.
func plan(rec *poolapi.Record, state *store.Snapshot, seen map[string]poolapi.Inventory) (next step) {
	rec.Replaced = poolapi.Keep(rec.Replaced, func(old object.Instance) bool {
		inv, back := seen[old.Node]
		if slices.ContainsFunc(inv.Containers, func(c poolapi.ContainerInfo) bool { return c.ID == old.Container }) {
			next.remove = append(next.remove, old)
			return true
		}
		_, member := state.Nodes.Get(old.Node)
		return member && !back
	})
	if inv, ok := seen[rec.Current.Node]; ok {
		rec.Observe(inv)
		next.start = rec.Starting
	}
	next.replace = lost(state, rec.Current)
	return next
}

// lost reports whether the container's node is down or was removed.
func lost(state *store.Snapshot, i object.Instance) bool {
	n, member := state.Nodes.Get(i.Node)
	return i.Node != "" && (!member || poolapi.IsDown(n))
}

// pending reports whether the state alone shows that a record needs a step.
func pending(rec *poolapi.Record, state *store.Snapshot) bool {
	return rec.Starting || lost(state, rec.Current) || slices.ContainsFunc(rec.Replaced, func(old object.Instance) bool { return !lost(state, old) })
}

func at(node, container string) object.Instance {
	return object.Instance{Node: node, Container: container}
}
