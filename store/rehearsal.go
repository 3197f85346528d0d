package store

// Rehearsal reports whether this swarm was restored from a backup only to practise a recovery. The real swarm may still
// be running, and this one has its secrets and addresses, so no loop may act on anything outside, such as a backup
// target.
func (s *Snapshot) Rehearsal() bool {
	c := s.Cluster()
	return c != nil && c.Rehearsal != 0
}
