package managerrole

import (
	"context"
	"errors"
	"fmt"

	"github.com/moby/moby/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"skep/pki/identity"
	"skep/store"
	"skep/store/object"
	"skep/store/unlockkey"
)

// lead runs while this node leads: it writes the objects of a new swarm, and then runs the
// manager's loops.
func (h *Role) lead(ctx context.Context) error {
	if err := h.establish(ctx); err != nil {
		return fmt.Errorf("initialize swarm: %w", err)
	}
	if h.cfg.Session.Expired() {
		h.cfg.Session.Renew()
	}
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error { return h.Manager.Run(gctx) })
	g.Go(func() error { return h.CA.Run(gctx) })
	return g.Wait()
}

// establish writes the objects of a new swarm, if they are not in the store yet. The
// keystore drops them only after that.
func (h *Role) establish(ctx context.Context) error {
	id := h.cfg.Keys.State()
	if err := h.recovered(ctx, id); err != nil {
		return err
	}
	if len(id.Founding) == 0 {
		return nil
	}
	snap := h.Member.Snapshot()
	if snap.Cluster() == nil {
		var f FoundingObjects
		if err := object.Decode(id.Founding, &f); err != nil {
			return err
		}
		tx := store.Begin(snap)
		tx.Create(f.Cluster)
		tx.Create(f.Node)
		if f.Ingress != nil { // the founding objects in a stored keystore may have none
			tx.Create(f.Ingress)
		}
		if _, err := h.Member.Propose(ctx, tx); err != nil {
			return err
		}
	}
	return h.cfg.Keys.Update(func(st *identity.State) error {
		st.Founding = nil
		return nil
	})
}

// recovered writes the new epoch into the store: the managers of the old one must join
// again.
func (h *Role) recovered(ctx context.Context, id identity.State) error {
	for {
		snap := h.Member.Snapshot()
		c := snap.Cluster()
		if c == nil || c.Epoch >= id.Epoch {
			return nil
		}
		tx := store.Begin(snap)
		c = c.Clone().(*object.Cluster)
		c.Epoch = id.Epoch
		c.GossipKeys.Departures++
		c.IPsecKeys.Departures++
		if !unlockkey.Pending(c) && id.KEKVersion > c.KEKVersion {
			// A damaged log has lost a change of the unlock key. The operator has the key of this disk, and may have
			// deleted the one before it.
			c.UnlockKey, c.KEKVersion = h.cfg.Keys.UnlockKey(), id.KEKVersion
			c.Spec.EncryptionConfig.AutoLockManagers = id.Locked
		}
		tx.Update(c)
		for n := range snap.Nodes.All() {
			if n.Spec.Role != swarm.NodeRoleManager && n.ID != h.NodeID {
				continue
			}
			n = n.Clone().(*object.Node)
			if n.ID == h.NodeID {
				// The state lists this node as a worker if its demotion is pending, or its log ends before its promotion. As a
				// worker it would delete its replica, which is now the only one.
				n.Spec.Role, n.CertRole = swarm.NodeRoleManager, swarm.NodeRoleManager
				n.RaftID = h.RaftID
				n.ManagerStatus = &swarm.ManagerStatus{Leader: true, Reachability: swarm.ReachabilityReachable, Addr: h.Advertise}
				tx.Update(n)
				continue
			}
			n.Spec.Role, n.ManagerStatus, n.RaftID = swarm.NodeRoleWorker, nil, ""
			n.MinGeneration = snap.Index + 1
			tx.Update(n)
		}
		if _, err := h.Member.Propose(ctx, tx); !errors.Is(err, store.ErrSequence) {
			return err
		}
	}
}
