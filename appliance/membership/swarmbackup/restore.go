package swarmbackup

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"

	"skep/appliance/manager/ca"
	"skep/appliance/membership/address"
	"skep/appliance/wire/control"
	"skep/pki/backup"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store"
	"skep/store/errkind"
	"skep/store/ident"
)

// Restored is a swarm from a backup, ready to be written to the disk.
type Restored struct {
	Identity identity.State
	State    *store.Snapshot
}

// Prepare makes the identity of a manager at the given addresses and the swarm's first state, in
// memory. check may refuse the new certificate. Prepare changes b, so it is called only once.
func (b *Backup) Prepare(ctx context.Context, as address.Requested, at address.Set, check func(identity.State) error, logger *slog.Logger) (*Restored, error) {
	var err error
	snap, now := b.state.Snapshot(), time.Now()
	self := replacedManager(snap, b.Node, at)
	index, epoch := restorePoint(snap, now)
	id := identity.State{
		ClusterID: snap.Cluster().ID, NodeID: self.ID, RaftID: ident.NewID(), Epoch: epoch, Roots: ca.Roots(&snap.Cluster().RootCA),
		Advertise: at.Advertise.String(), ListenAs: as.Listen, AdvertiseAs: as.Advertise, DataPathAs: as.DataPath,
	}
	authority := ca.New(ca.Config{
		Certificate: func() (tls.Certificate, error) { return tls.X509KeyPair(b.Certificate, b.Key) },
		Logger:      logger,
	})
	if id.Certificate, id.Key, err = authority.Replace(ctx, snap, self, index); err != nil {
		return nil, fmt.Errorf("issue this manager's certificate: %w", err)
	}
	if err = check(id); err != nil {
		return nil, err
	}
	command, err := planRestore(snap, self, index, now, seal.NewSecret(), seal.NewSecret()).Encode(now)
	if err != nil {
		return nil, err
	}
	if err = b.state.Apply(index, command); err != nil {
		return nil, err
	}
	return &Restored{id, b.state.Snapshot()}, nil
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
			if _, gone := self.Identify(ctx, p.Addr); gone == nil {
				return errkind.Errorf(errdefs.ErrConflict, `a manager of this swarm still runs at %s: let this node join it, `+
					`after "docker swarm init --force-new-cluster" there if it has no quorum. To go back to the backup, stop all managers first`, p.Addr)
			}
			return nil
		})
	}
	return g.Wait()
}
