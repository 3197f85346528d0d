package managerrole

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

// demotionTimeout limits how long a manager that leaves waits until the others have
// demoted it.
const demotionTimeout = 10 * time.Second

// LeaveWarning says what is lost when this manager leaves.
func (h *Role) LeaveWarning(ctx context.Context) string {
	const (
		begin = "You are attempting to leave the swarm on a node that is participating as a manager. "
		end   = "The only way to restore a swarm that has lost consensus is to reinitialize it with `--force-new-cluster`. Use `--force` to suppress this message."
	)
	if _, err := h.Member.Read(ctx); err != nil {
		return begin + "Doing so may lose the consensus of your cluster. " + end
	}
	reachable, voters := h.reachable()
	switch {
	case voters <= 1 && len(h.Member.Members()) <= 1:
		return begin + "Removing the last manager erases all current state of the swarm. Use `--force` to ignore this message. "
	case reachable-1 < (voters+1)/2:
		return begin + fmt.Sprintf("Removing this node leaves %v managers out of %v. Without a Raft quorum your swarm will be inaccessible. ", reachable-1, voters) + end
	}
	return begin + end
}

// reachable counts the managers: the reachable ones, and all.
func (h *Role) reachable() (up, all int) {
	for n := range h.Member.Snapshot().Nodes.All() {
		if n.ManagerStatus == nil {
			continue
		}
		all++
		if n.ManagerStatus.Reachability == swarm.ReachabilityReachable || n.ID == h.NodeID {
			up++
		}
	}
	return up, all
}

// DemoteBeforeLeaving lets the other managers take this one out of the Raft group, and
// reports whether they did. A replica that disappears without it counts as down.
func (h *Role) DemoteBeforeLeaving(ctx context.Context) bool {
	if len(h.Member.Members()) <= 1 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, demotionTimeout)
	defer cancel()
	if err := h.requestDemotion(ctx); err != nil {
		h.cfg.Logger.WarnContext(ctx, "leaving the swarm without being demoted first: the demotion request failed", "err", err)
		return false
	}
	select {
	case <-h.over:
		return true
	case <-ctx.Done():
		return false
	}
}

// requestDemotion changes this node's role to worker in the store.
func (h *Role) requestDemotion(ctx context.Context) error {
	for {
		snap, err := h.Member.Read(ctx)
		if err != nil {
			return err
		}
		n, ok := snap.Nodes.Get(h.NodeID)
		if !ok || n.Spec.Role == swarm.NodeRoleWorker {
			return nil
		}
		n = n.Clone().(*object.Node)
		n.Spec.Role = swarm.NodeRoleWorker
		tx := store.Begin(snap)
		tx.Update(n)
		tx.Depart()
		if _, err := h.Member.Propose(ctx, tx); !errors.Is(err, store.ErrSequence) {
			return err
		}
	}
}
