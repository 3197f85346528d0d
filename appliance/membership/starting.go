package membership

import (
	"context"
	"time"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
	"skep/store/pace"
)

const (
	// startWait is how long after its start a manager lets requests wait for a leader.
	startWait = 5 * time.Second
	startLook = 5 * time.Millisecond
)

// noQuorum is the state of a manager that has not had a leader since it started.
const noQuorum = "This manager has found no leader since it started: more than half of the managers must be up. Start and unlock the others. " +
	`If they have new addresses, specify them with 'skep swarm readdress --manager'`

var errStarting = errkind.Errorf(errdefs.ErrUnavailable, "This manager is starting, and has no leader yet. Try again in a moment.")

// starting reports whether the node is a manager whose replica is not open yet, for no known reason.
func (m *Membership) starting() bool {
	s := m.session.Load()
	if s == nil {
		return m.cfg.Keys.State().RaftID != "" && time.Since(m.made) < time.Minute
	}
	return s.starting()
}

func (s *clusterSession) starting() bool {
	if !s.credentials.isManager() || s.trouble() != nil {
		return false
	}
	h := s.role.Load()
	return (h == nil || !h.IsReady()) && time.Since(s.began) < startWait
}

// awaitStart waits while the manager starts, so that no client is told that it is none.
func (m *Membership) awaitStart(ctx context.Context) {
	for m.starting() {
		if pace.Pause(ctx, startLook) != nil {
			return
		}
	}
}
