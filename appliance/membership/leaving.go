package membership

import (
	"context"
	"fmt"
	"time"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
)

// Leave takes the node out of its swarm. It hands the volumes over, stops the tasks, and removes their containers and
// all of the swarm's state. The volumes' data stays on the disk.
func (m *Membership) Leave(ctx context.Context, force bool) error {
	if a := m.trying.Load(); a != nil {
		a.cancel(errLeft)
		return nil
	}
	s := m.session.Load()
	if s == nil {
		return errkind.Errorf(errdefs.ErrUnavailable, "This node is not part of a swarm")
	}
	if h := s.role.Load(); h != nil && !force {
		return errkind.Errorf(errdefs.ErrUnavailable, "%s", h.LeaveWarning(ctx))
	}
	// Without force, a node that has the data of a volume has been refused before it gets here.
	if force && m.parts.HandOver != nil {
		resume := m.parts.HandOver(ctx)
		defer resume()
		if ctx.Err() != nil {
			return context.Cause(ctx) // the user has interrupted the last syncs, so the node stays
		}
	}
	if h := s.role.Load(); h == nil || h.DemoteBeforeLeaving(ctx) {
		s.sendLeave(ctx)
	}
	s.finish(errLeft)
	select {
	case <-s.ended:
		return s.left
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// leaveTimeout limits how long a node that leaves looks for a manager to inform.
const leaveTimeout = 2 * time.Second

// Farewell informs the swarm at once that the node is down, which remains a member. It is
// for a machine that shuts down.
func (m *Membership) Farewell(ctx context.Context) {
	if s := m.session.Load(); s != nil {
		s.sendLeave(ctx)
	}
}

// sendLeave informs the swarm at once that the node is down.
func (s *clusterSession) sendLeave(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	s.agent.Leave(ctx)
}

// leave removes the swarm's tasks, networks and state from the node.
func (m *Membership) leave(ctx context.Context) error {
	m.cfg.Logger.InfoContext(ctx, "leaving the swarm")
	if m.parts.StopTasks != nil {
		if err := m.parts.StopTasks(ctx); err != nil {
			m.cfg.Logger.WarnContext(ctx, "could not stop all tasks in order, so the rest are killed", "err", err)
		}
	}
	if err := m.parts.Executor.Retain(ctx, nil); err != nil {
		return fmt.Errorf("remove tasks: %w", err)
	}
	if m.parts.Leaving != nil {
		m.parts.Leaving(ctx)
	}
	m.noNetworks()
	return m.forget()
}

// noNetworks removes the swarm's networks.
func (m *Membership) noNetworks() {
	if m.parts.DataPlane != nil {
		m.parts.DataPlane.Set(nil)
	}
}

// forget removes the node's identity and the swarm's state.
func (e *entrance) forget() error {
	st := e.cfg.Keys.State()
	if err := e.cfg.Keys.Forget(); err != nil {
		return err
	}
	if err := e.replicas.Remove(st.ClusterID, st.RaftID); err != nil {
		return err
	}
	return e.makeRoom()
}
