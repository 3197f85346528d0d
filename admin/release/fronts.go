package release

import (
	"slices"

	"skep/store/datastore"
	"skep/store/object"
)

// A release may change only an application that has no route itself, such as gunicorn behind nginx, or an API behind a
// frontend. Only the responses of the unchanged service in front then show whether the site works.

// isFront reports whether an unchanged service has a working route, and a release updates one of its backends.
func (s State) isFront(r *object.Release, step *object.ReleaseStep) bool {
	respondsWell := func(t Task) bool { return t.runs() && t.Served.Response == object.RespondsWell }
	return len(s.backendsOf(r, step)) > 0 && slices.ContainsFunc(s.tasksOf(s.Service(step.Name)), respondsWell)
}

// backendsOf returns the steps that update an application to which a step's service may send requests: one that it
// depends on, or a server without a route, because many files lack depends_on.
func (s State) backendsOf(r *object.Release, step *object.ReleaseStep) (backends []*object.ReleaseStep) {
	for i := range r.Steps {
		other := &r.Steps[i]
		live := s.Service(other.Name)
		if other.Action != object.StepUpdate || live == nil || object.IsJob(other.Spec.Mode) {
			continue
		}
		var ports []uint16
		for _, t := range s.tasksOf(live) {
			ports = append(ports, t.Served.Ports...)
		}
		isInternal := len(ports) > 0 && !hasRoutes(other.Spec)
		if (isInternal || slices.Contains(waitsFor(r.Stack, step.Spec), other.Name)) && !datastore.Listens(ports) {
			backends = append(backends, other)
		}
	}
	return backends
}

// backendsListen reports whether a step has backends, and a new task of each listens.
func (s State) backendsListen(r *object.Release, step *object.ReleaseStep) bool {
	listens := func(t Task) bool { return t.runs() && t.UpToDate && len(t.Served.Ports) > 0 }
	isStarting := func(backend *object.ReleaseStep) bool {
		return backend.Unsent() || !slices.ContainsFunc(s.tasksOf(s.Service(backend.Name)), listens)
	}
	backends := s.backendsOf(r, step)
	return len(backends) > 0 && !slices.ContainsFunc(backends, isStarting)
}
