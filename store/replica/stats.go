package replica

// Stats describe a member for monitoring.
type Stats struct {
	Leading, HasLeader       bool
	Term, Committed, Applied uint64
	Voters                   int
	// Lag holds, on the leader, how many entries the other members lack, by node ID.
	Lag map[string]uint64
}

// Stats returns the member's current state. It waits for no disk and no other member.
func (m *Member) Stats() Stats {
	if !m.running() {
		return Stats{}
	}
	s := Stats{
		Leading: m.Leading(), HasLeader: m.Leader() != "", Lag: map[string]uint64{},
		Term: m.raft.CurrentTerm(), Applied: m.raft.AppliedIndex(), Committed: m.raft.CommitIndex(),
	}
	contacts := m.Contacts()
	for _, server := range m.Members() {
		if server.Voter {
			s.Voters++
		}
		if c, ok := contacts[server.NodeID]; ok && s.Leading {
			s.Lag[server.NodeID] = c.Behind
		}
	}
	return s
}
