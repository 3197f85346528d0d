package managerrole

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/roles"
	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/store"
	"skep/store/object"
	"skep/store/pace"
	"skep/store/replica"
)

// answerTimeout limits the wait for a leader, and for the answer of another manager.
const answerTimeout = 5 * time.Second

// AwaitLeader returns the leader's node ID, "" if there is none in time.
func (h *Role) AwaitLeader(ctx context.Context) string {
	t := time.NewTimer(answerTimeout)
	defer t.Stop()
	for {
		changed := h.Member.LeaderChanged()
		if leader := h.Member.Leader(); leader != "" {
			return leader
		}
		select {
		case <-changed:
		case <-t.C:
			return ""
		case <-ctx.Done():
			return ""
		}
	}
}

// IsNew reports whether the swarm has other managers, and has not added this replica yet.
func (h *Role) IsNew() bool {
	managers := h.cfg.Session.Managers()
	listed := slices.ContainsFunc(managers, func(p wire.Peer) bool { return p.NodeID == h.NodeID })
	return len(managers) > 0 && !listed && len(h.Member.Members()) == 0
}

// awaitReady marks the role as ready once the replica has the swarm's state, and the node
// as accepted once the swarm has it as a manager that is up.
func (h *Role) awaitReady(ctx context.Context) error {
	select {
	case <-h.Member.Ready():
	case <-ctx.Done():
		return nil
	}
	for {
		ch := h.Member.Since(h.Member.Snapshot().Index)
		if ch.Snapshot.Cluster() != nil && !h.IsReady() {
			close(h.ready)
		}
		if n, ok := ch.Snapshot.Nodes.Get(h.NodeID); ok && n.Status.State == swarm.NodeStateReady && roles.Counts(n) {
			h.cfg.Session.Accepted()
			if n.RaftID == h.RaftID {
				h.removeReplaced(ctx)
				return nil
			}
		}
		select {
		case <-ch.Changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// removeReplaced removes the damaged replicas once this one has the state and counts.
func (h *Role) removeReplaced(ctx context.Context) {
	if len(h.Member.Members()) < 2 {
		return // it may have been recovered from them, with a loss
	}
	for _, c := range h.cfg.Replicas.Aside(h.cfg.Keys.State()) {
		if err := os.RemoveAll(c.Dir); err != nil {
			h.cfg.Logger.WarnContext(ctx, "could not remove Raft data that has been replaced", "err", err)
		}
	}
}

// follow applies changes of nodes in the store: to the authorisation of open connections
// and to the known managers.
func (h *Role) follow(ctx context.Context) error {
	for after := uint64(0); ; {
		ch := h.Member.Since(after)
		after = ch.Snapshot.Index
		if ch.All || slices.ContainsFunc(ch.Keys, func(k store.Key) bool { return k.Kind == object.KindNode }) {
			h.Port.Reauthorize()
			if all := ManagersOf(ch.Snapshot); len(all) > 0 {
				if err := h.cfg.Session.SetManagers(all); err != nil {
					return err
				}
			}
		}
		select {
		case <-ch.Changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// ManagersOf returns the managers that have an address in the store.
func ManagersOf(s *store.Snapshot) []wire.Peer {
	var all []wire.Peer
	for n := range s.Managers() {
		if n.ManagerStatus != nil && n.ManagerStatus.Addr != "" {
			all = append(all, wire.Peer{NodeID: n.ID, Addr: n.ManagerStatus.Addr})
		}
	}
	return all
}

// recoveryPeriod lies between two requests to managers that are not reachable.
const recoveryPeriod = 5 * time.Second

// watchForRecovery finds out from managers that are not reachable by Raft whether the
// swarm was recovered by force without this one, which ends the role.
func (h *Role) watchForRecovery(ctx context.Context, end context.CancelCauseFunc) error {
	for {
		for n := range h.Member.Snapshot().Nodes.All() {
			if n.ID == h.NodeID || n.ManagerStatus == nil || n.ManagerStatus.Reachability == swarm.ReachabilityReachable && h.Member.Leader() != "" {
				continue
			}
			if err := h.ask(ctx, n.ID); errors.Is(err, wire.ErrSuperseded) {
				h.cfg.Session.Superseded(err)
				end(err)
				return nil
			}
		}
		if pace.Pause(ctx, recoveryPeriod) != nil {
			return nil
		}
	}
}

// ask returns why another manager refuses this one, nil if it does not.
func (h *Role) ask(ctx context.Context, node string) error {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	_, err := control.Call[indexRequest, replica.Answer](ctx, h.cfg.Dialer, wire.Peer{NodeID: node, Addr: h.cfg.Session.Resolve(node)}, "/readindex", &indexRequest{})
	return err
}
