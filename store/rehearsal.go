package store

// Rehearsal reports whether the swarm is a copy that was restored for practice. It has the secrets
// and the addresses of the real swarm, so no loop may act on the world outside.
func (s *Snapshot) Rehearsal() bool {
	c := s.Cluster()
	return c != nil && c.Rehearsal != 0
}
