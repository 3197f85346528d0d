package store

import (
	"iter"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// TasksOn returns the tasks that hold addresses of a network. It looks only at the tasks of
// services that may be on it.
func (s *Snapshot) TasksOn(network string) iter.Seq[*object.Task] {
	return func(yield func(*object.Task) bool) {
		n, ok := s.Networks.Get(network)
		for service := range s.Tasks.Groups(ByService) {
			if ok && !n.Spec.Ingress && s.neverOn(service, network) {
				continue
			}
			for t := range s.Tasks.By(ByService, service) {
				if t.OnNetwork(network) && !yield(t) {
					return
				}
			}
		}
	}
}

// neverOn reports whether a service has revisions, and none of them names a network. A task
// is on the networks of its revision, and perhaps on the routing mesh.
func (s *Snapshot) neverOn(service, network string) (never bool) {
	for rev := range s.Revisions.By(ByService, service) {
		if slices.ContainsFunc(rev.Spec.Networks, func(c swarm.NetworkAttachmentConfig) bool { return c.Target == network }) {
			return false
		}
		never = true
	}
	return never
}
