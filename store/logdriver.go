package store

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// LogDriver returns the log driver of a revision's tasks: its own, or else the swarm's default.
// It is nil if there is neither.
func (s *Snapshot) LogDriver(rev *object.Revision) *swarm.Driver {
	if rev != nil && rev.Spec.LogDriver != nil {
		return rev.Spec.LogDriver
	}
	if c := s.Cluster(); c != nil {
		return c.Spec.TaskDefaults.LogDriver
	}
	return nil
}
