package membership

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/moby/moby/api/types/swarm"

	"skep/pki/identity"
	"skep/store"
	"skep/store/ident"
	"skep/store/object"
	"skep/store/replica"
)

// forced is [errForced] with the requested addresses; empty ones stay as they were.
type forced struct{ as requestedAddresses }

func (f *forced) Error() string { return errForced.Error() }
func (f *forced) Unwrap() error { return errForced }

// recover makes this replica the only one of its swarm, in a new epoch. From then on the
// other managers' replicas are not valid any more. The old replica stays beside the new
// one, for inspection. why holds the requested addresses.
func (m *Membership) recover(ctx context.Context, why error) error {
	var as requestedAddresses
	if f, ok := errors.AsType[*forced](why); ok {
		as = f.as
	}
	st := m.cfg.Keys.State()
	to := ident.NewID()
	err := replica.Recover(ctx, m.replica(st.RaftID, st), m.replica(to, st))
	for _, aside := range m.replicasAside(st) {
		if err != nil { // its replacement never got the state
			err = replica.Recover(ctx, aside, m.replica(to, st))
		}
	}
	if err != nil {
		return err
	}
	// From here on this node belongs to the new epoch, and refuses managers of the old.
	err = m.cfg.Keys.Update(func(st *identity.State) error {
		st.Epoch++
		st.RaftID = to
		st.Peers = nil // they are of the old epoch
		st.ListenAs, st.AdvertiseAs = cmp.Or(as.listen, st.ListenAs), cmp.Or(as.advertise, st.AdvertiseAs)
		st.DataPathAs = cmp.Or(as.dataPath, st.DataPathAs)
		return nil
	})
	if err != nil {
		return err
	}
	// The name tells the replica that the recovery began from, which goes with the node's
	// membership, from one that somebody has copied here.
	if from := m.replicaDir(st.RaftID); st.RaftID != "" {
		if err := os.Rename(from, from+beforeSuffix); err != nil && !errors.Is(err, os.ErrNotExist) {
			m.cfg.Logger.WarnContext(ctx, "could not rename the replica from before the recovery", "err", err)
		}
	}
	// A damaged replica may have changes that the new one lacks, so it is never removed as
	// replaced. And no later recovery must go back to it.
	for _, aside := range m.replicasAside(st) {
		if err := m.keepEarlier(aside.Dir); err != nil {
			m.cfg.Logger.WarnContext(ctx, "could not rename a damaged replica", "err", err)
		}
	}
	return nil
}

func (m *Membership) replicaDir(raftID string) string { return filepath.Join(m.dir("raft"), raftID) }

// replica returns the configuration of a replica on this node's disk.
func (m *Membership) replica(raftID string, st identity.State) replica.Config {
	return replica.Config{
		Dir: m.replicaDir(raftID), ID: raftID, NodeID: st.NodeID, ClusterID: st.ClusterID,
		Keyring: m.cfg.Keys.Keyring(), Logger: m.cfg.Logger,
	}
}

// recovered writes the new epoch into the store: the managers of the old one must join
// again.
func (h *managerRole) recovered(ctx context.Context, id identity.State) error {
	for {
		snap := h.member.Snapshot()
		c := snap.Cluster()
		if c == nil || c.Epoch >= id.Epoch {
			return nil
		}
		tx := store.Begin(snap)
		c = c.Clone().(*object.Cluster)
		c.Epoch = id.Epoch
		c.GossipKeys.Departures++
		c.IPsecKeys.Departures++
		tx.Update(c)
		for n := range snap.Nodes.All() {
			if n.Spec.Role != swarm.NodeRoleManager {
				continue
			}
			n = n.Clone().(*object.Node)
			if n.ID == h.node {
				n.RaftID = h.raftID
				n.ManagerStatus = &swarm.ManagerStatus{Leader: true, Reachability: swarm.ReachabilityReachable, Addr: h.advertise}
				tx.Update(n)
				continue
			}
			n.Spec.Role, n.ManagerStatus, n.RaftID = swarm.NodeRoleWorker, nil, ""
			n.MinGeneration = snap.Index + 1
			tx.Update(n)
		}
		if _, err := h.member.Propose(ctx, tx); !errors.Is(err, store.ErrSequence) {
			return err
		}
	}
}
