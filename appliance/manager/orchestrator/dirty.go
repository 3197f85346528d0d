package orchestrator

import (
	"bytes"
	"encoding/json"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/homes"
	"skep/store/object"
)

// likeness is how a revision compares with the service's current spec.
type likeness int

const (
	differs  likeness = iota
	equal             // only the number differs
	replaced          // only the number and the placement differ
)

// dirty reports whether a task has to be replaced because of the service's spec. A task
// of another revision stays if only the number or the credentials differ, or only the
// placement and its node satisfies the new one.
func (r *round) dirty(t *object.Task) bool {
	if t.SpecVersion == r.svc.SpecVersion {
		return false
	}
	like, ok := r.revisions[t.SpecVersion.Index]
	if !ok {
		like = r.compare(t)
		r.revisions[t.SpecVersion.Index] = like
	}
	switch like {
	case equal:
		return false
	case replaced:
		n, ok := r.snap.Nodes.Get(t.NodeID)
		// The successor of a task with local data could only wait for this node.
		return !ok || !r.placeable(n) && homes.Stays(r.snap, t) == ""
	default:
		return true
	}
}

func (r *round) compare(t *object.Task) likeness {
	rev, ok := r.snap.Revisions.Get(object.RevisionKey(t.ServiceID, t.SpecVersion))
	if !ok {
		return differs
	}
	if now := r.snap.Revision(r.svc.ID, r.svc.SpecVersion); now != nil && !rev.SameSetup(now) {
		return differs
	}
	was := object.WithDefaults(swarm.ServiceSpec{TaskTemplate: rev.Spec, EndpointSpec: rev.Endpoint})
	is := object.WithDefaults(swarm.ServiceSpec{TaskTemplate: r.svc.Spec.TaskTemplate, EndpointSpec: r.svc.Spec.EndpointSpec})
	if same(was, is) {
		return equal
	}
	was.TaskTemplate.Placement, is.TaskTemplate.Placement = nil, nil
	if same(was, is) {
		return replaced
	}
	return differs
}

// same compares specs by their JSON, in which empty and missing fields are equal.
func same(a, b swarm.ServiceSpec) bool {
	ja, err := json.Marshal(a)
	if err != nil {
		return false
	}
	jb, err := json.Marshal(b)
	return err == nil && bytes.Equal(ja, jb)
}
