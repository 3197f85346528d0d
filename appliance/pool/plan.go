package pool

import (
	"slices"

	"skep/store"
)

// step is what is to be done for a record.
type step struct {
	// replace makes a container on another node; start starts the current one.
	replace, start bool
	// remove are replaced containers whose nodes are back.
	remove []instance
}

// plan updates a record from the inventories of the healthy nodes, by node ID, and returns the
// next step. A node that does not answer has not failed until the swarm says that it is down.
func (rec *record) plan(state *store.Snapshot, seen map[string]inventory) (next step) {
	rec.Replaced = keep(rec.Replaced, func(old instance) bool {
		inv, back := seen[old.Node]
		if slices.ContainsFunc(inv.Containers, func(c containerInfo) bool { return c.ID == old.Container }) {
			next.remove = append(next.remove, old)
			return true
		}
		_, member := state.Nodes.Get(old.Node)
		return member && !back
	})
	if inv, ok := seen[rec.Current.Node]; ok {
		rec.observe(inv)
		next.start = rec.Starting
	}
	next.replace = lost(state, rec.Current)
	return next
}

// lost reports whether the container's node is down or was removed.
func lost(state *store.Snapshot, i instance) bool {
	n, member := state.Nodes.Get(i.Node)
	return i.Node != "" && (!member || isDown(n))
}

// pending reports whether the state alone shows that a record needs a step.
func (rec *record) pending(state *store.Snapshot) bool {
	return rec.Starting || lost(state, rec.Current) || slices.ContainsFunc(rec.Replaced, func(old instance) bool { return !lost(state, old) })
}
