package membership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

// demotionTimeout limits how long a manager that leaves waits until the others have
// demoted it.
const demotionTimeout = 10 * time.Second

// Leave takes the node out of its swarm. It removes the tasks' containers and
// all of the swarm's state.
func (m *Membership) Leave(ctx context.Context, force bool) error {
	if a := m.trying.Load(); a != nil {
		a.cancel(errLeft)
		return nil
	}
	s := m.session.Load()
	if s == nil {
		return errkind.Errorf(errdefs.ErrUnavailable, "This node is not part of a swarm")
	}
	if h := s.role.Load(); h != nil {
		if !force {
			return errkind.Errorf(errdefs.ErrUnavailable, "%s", h.leaveWarning(ctx))
		}
		if h.demoteBeforeLeaving(ctx) {
			s.sendLeave(ctx)
		}
	} else {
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

// leaveWarning says what is lost when this manager leaves.
func (h *managerRole) leaveWarning(ctx context.Context) string {
	const (
		begin = "You are attempting to leave the swarm on a node that is participating as a manager. "
		end   = "The only way to restore a swarm that has lost consensus is to reinitialize it with `--force-new-cluster`. Use `--force` to suppress this message."
	)
	if _, err := h.member.Read(ctx); err != nil {
		return begin + "Doing so may lose the consensus of your cluster. " + end
	}
	reachable, voters := h.reachable()
	switch {
	case voters <= 1 && len(h.member.Members()) <= 1:
		return begin + "Removing the last manager erases all current state of the swarm. Use `--force` to ignore this message. "
	case reachable-1 < (voters+1)/2:
		return begin + fmt.Sprintf("Removing this node leaves %v managers out of %v. Without a Raft quorum your swarm will be inaccessible. ", reachable-1, voters) + end
	}
	return begin + end
}

// reachable counts the managers: the reachable ones, and all.
func (h *managerRole) reachable() (up, all int) {
	for n := range h.member.Snapshot().Nodes.All() {
		if n.ManagerStatus == nil {
			continue
		}
		all++
		if n.ManagerStatus.Reachability == swarm.ReachabilityReachable || n.ID == h.node {
			up++
		}
	}
	return up, all
}

// demoteBeforeLeaving lets the other managers take this one out of the Raft group, and
// reports whether they did. A replica that disappears without it counts as down.
func (h *managerRole) demoteBeforeLeaving(ctx context.Context) bool {
	if len(h.member.Members()) <= 1 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, demotionTimeout)
	defer cancel()
	if err := h.requestDemotion(ctx); err != nil {
		h.cfg.Logger.WarnContext(ctx, "leaving without the other managers' knowing", "err", err)
		return false
	}
	select {
	case <-h.over:
		return true
	case <-ctx.Done():
		return false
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

// requestDemotion changes this node's role to worker in the store.
func (h *managerRole) requestDemotion(ctx context.Context) error {
	for {
		snap, err := h.member.Read(ctx)
		if err != nil {
			return err
		}
		n, ok := snap.Nodes.Get(h.node)
		if !ok || n.Spec.Role == swarm.NodeRoleWorker {
			return nil
		}
		n = n.Clone().(*object.Node)
		n.Spec.Role = swarm.NodeRoleWorker
		tx := store.Begin(snap)
		tx.Update(n)
		tx.Depart()
		if _, err := h.member.Propose(ctx, tx); !errors.Is(err, store.ErrSequence) {
			return err
		}
	}
}

// leave removes the swarm's tasks, networks and state from the node.
func (m *Membership) leave(ctx context.Context) error {
	m.cfg.Logger.InfoContext(ctx, "leaving the swarm")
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
func (m *Membership) forget() error {
	st := m.cfg.Keys.State()
	if err := m.cfg.Keys.Forget(); err != nil {
		return err
	}
	if err := m.removeReplicas(st.ClusterID, st.RaftID); err != nil {
		return err
	}
	return m.makeRoom()
}
