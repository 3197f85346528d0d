package managerrole

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"skep/appliance/manager/ca"
	"skep/appliance/membership/address"
	"skep/appliance/wire/control"
	"skep/pki/backup"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store"
	"skep/store/errkind"
	"skep/store/homes"
	"skep/store/ident"
	"skep/store/object"
	"skep/store/unlockkey"
)

// Restored is a swarm from a backup, ready to be written to the disk.
type Restored struct {
	Identity identity.State
	State    *store.Snapshot
	Outcomes []backup.Outcome
}

// RestoringMachine is the node on which a backup is restored.
type RestoringMachine struct {
	As          address.Requested
	At          address.Set
	Description swarm.NodeDescription
}

// Prepare makes the identity of a manager at the given addresses and the swarm's first state, in
// memory. check may refuse the new certificate. Prepare changes b, so it is called only once.
func (b *Backup) Prepare(ctx context.Context, on RestoringMachine, o backup.RestoreOptions, check func(identity.State) error, logger *slog.Logger) (*Restored, error) {
	var err error
	var targets []targetSecret
	saved, now := b.state.Snapshot(), time.Now()
	if len(o.Target) > 0 {
		if targets, err = replacedTargets(saved, cmp.Or(o.Secret, b.Target), o.Target); err != nil {
			return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "%w", err)
		}
	}
	self := replacedManager(saved, b.Node, on.At)
	described := object.Copy(self)
	described.Description = on.Description
	outcomes := (&survey{snap: saved, self: described, rehearsal: o.Rehearse}).all(targets)
	if o.Rehearse {
		if err = b.rehearse(self.ID, now); err != nil {
			return nil, fmt.Errorf("prepare the restore test: %w", err)
		}
		standIn(saved, self)
	}
	snap, as, at := b.state.Snapshot(), on.As, on.At
	index, epoch := restorePoint(snap, now)
	id := identity.State{
		ClusterID: snap.Cluster().ID, NodeID: self.ID, RaftID: ident.NewID(), Epoch: epoch, Roots: ca.Roots(&snap.Cluster().RootCA),
		Advertise: at.Advertise.String(), ListenAs: as.Listen, AdvertiseAs: as.Advertise, DataPathAs: as.DataPath, Rehearsal: o.Rehearse,
	}
	authority := ca.New(ca.Config{
		Certificate: func() (tls.Certificate, error) { return tls.X509KeyPair(b.Certificate, b.Key) },
		Logger:      logger,
	})
	if id.Certificate, id.Key, err = authority.Replace(ctx, snap, self, index); err != nil {
		return nil, fmt.Errorf("issue this manager's certificate: %w", err)
	}
	if b.HasVolume != nil {
		homes.MarkMissing(snap, self, b.HasVolume)
	}
	if err = check(id); err != nil {
		return nil, err
	}
	cluster := object.Copy(snap.Cluster())
	if !b.hasUnlockKey {
		// The key may have been rotated since the backup, and then deleted. The next request for it creates another.
		unlockkey.Set(cluster, nil, index)
	}
	tx := planRestore(snap, cluster, self, index, now, seal.NewSecret(), seal.NewSecret())
	retarget(tx, targets, o.Target)
	if err = b.apply(index, tx, now); err != nil {
		return nil, err
	}
	return &Restored{Identity: id, State: b.state.Snapshot(), Outcomes: outcomes}, nil
}

// apply changes the state in memory. A restore changes every node, which can be more than one command holds.
func (b *Backup) apply(index uint64, tx *store.Tx, now time.Time) error {
	entries, err := tx.EncodeEach(index, now)
	if err != nil {
		return err
	}
	return cmp.Or(b.state.ApplyAll(entries)...)
}

// rehearse turns the state into that of a rehearsal. The mark needs this version's format level, and
// no other manager will ever read it.
func (b *Backup) rehearse(self string, now time.Time) error {
	snap := b.state.Snapshot()
	raised := object.Copy(snap.Cluster())
	raised.Format = object.CurrentFormat
	tx := store.Begin(snap)
	tx.Update(raised)
	err := b.apply(snap.Index+1, tx, now)
	if err == nil {
		tx, err = planRehearsal(b.state.Snapshot(), self, now)
	}
	if err != nil {
		return err
	}
	return b.apply(snap.Index+2, tx, now)
}

// Manager describes the manager that the restored node becomes.
func (r *Restored) Manager() backup.Manager {
	return describeManager(r.State, r.Identity.NodeID, r.Identity.Advertise)
}

// probeTimeout is how long the managers of a backup have to show that they still run.
const probeTimeout = 2 * time.Second

// CheckGone returns an error if one of the former managers still runs: there would be two
// swarms with the same workers.
func CheckGone(ctx context.Context, id identity.State, managers []backup.Manager) error {
	cert, roots, err := id.TLS()
	if err != nil {
		return err
	}
	self := &control.Identity{Certificate: cert, Roots: roots, Cluster: id.ClusterID}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var g errgroup.Group
	for _, p := range managers {
		g.Go(func() error {
			if _, err := self.Identify(ctx, p.Addr); err == nil {
				return errkind.Errorf(errdefs.ErrConflict, `a manager of this swarm still runs at %s: join this node to it instead. `+
					`If it has no quorum, first run 'docker swarm init --force-new-cluster' there. `+
					`To restore the backup anyway, stop all managers first. To test the restore, use --rehearse`, p.Addr)
			}
			return nil
		})
	}
	return g.Wait()
}
