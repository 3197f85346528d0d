package scheduler

import (
	"maps"

	"skep/store/bindpaths"
	"skep/store/object"
)

// unprovenPaths is the avoidance of a node that may lack a bind mount's path. It outweighs any number of failures on
// the nodes that have the path.
const unprovenPaths = 1 << 20

// setPaths gives a demand the paths of its bind mounts. They come from the stack's decisions, and so can change while
// the revision stays the same.
func (m *mirror) setPaths(d *demand, rev *object.Revision) {
	d.paths, d.mayLackPaths = nil, nil
	if rev == nil {
		return
	}
	svc, ok := m.snap.Services.Get(rev.ServiceID)
	if !ok {
		return
	}
	d.paths = bindpaths.Of(m.snap, svc.Spec.Labels, &rev.Spec)
	if d.paths.HaveUnlisted() {
		// Such a node is only the last choice, because it may well have the paths.
		d.mayLackPaths = func(n *object.Node) bool { return bindpaths.Unproven(m.snap, svc, n) }
	}
}

// refreshPaths is called when the decisions of a stack have changed.
func (m *mirror) refreshPaths() {
	for id, s := range m.services {
		for version, d := range s.demands {
			m.setPaths(d, m.revision(group{id, version}))
		}
	}
	maps.DeleteFunc(m.stuck, func(g group, _ *refusal) bool { return m.demand(g).local || len(m.demand(g).paths) > 0 })
}
