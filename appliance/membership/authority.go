package membership

import (
	"context"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/ca"
)

// ReachCA tells whether one of the external authorities that cfg names for root
// issues what the swarm needs, as [ca.Reach] does.
func (m *Membership) ReachCA(ctx context.Context, cfg swarm.CAConfig, root, current []byte, which string, follows bool) error {
	s := m.session.Load()
	if s == nil {
		return nil
	}
	return ca.Reach(ctx, &cfg, root, current, which, follows, s.credentials.certificate)
}

// AuthorityProblem is why the external authority does not do what it is asked
// for, as far as this manager knows.
func (m *Membership) AuthorityProblem() string {
	if s := m.session.Load(); s != nil {
		if h := s.role.Load(); h != nil {
			return h.CA.Problem()
		}
	}
	return ""
}
