package membership

import "skep/appliance/wire/control"

// Table is what the control port serves.
func (m *Membership) Table() []control.Row { return m.session.Load().role.Load().Port.Table() }

// Replicas are the names of the swarm's replicas.
func (m *Membership) Replicas() (ids []string) {
	for _, s := range m.session.Load().role.Load().Member.Members() {
		ids = append(ids, s.ID)
	}
	return ids
}

// Identity is the node's own.
func (m *Membership) Identity() *control.Identity { return m.session.Load().credentials.current() }

// Voters counts the managers that decide, as far as this one knows.
func (m *Membership) Voters() int {
	h, err := m.manager()
	if err != nil {
		return 0
	}
	n := 0
	for _, s := range h.Member.Members() {
		if s.Voter {
			n++
		}
	}
	return n
}

// RefuseAgain has the node hear once more why it is not wanted.
func (m *Membership) RefuseAgain() {
	s := m.session.Load()
	err, _ := s.problem.get()
	s.refused(err)
}
