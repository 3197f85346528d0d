package membership

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"

	"skep/appliance/manager/ca"
	"skep/appliance/wire/control"
	"skep/pki/backup"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store"
	"skep/store/errkind"
	"skep/store/ident"
	"skep/store/replica"
)

// probeTimeout is how long the managers of a backup have to show that they still run.
const probeTimeout = 2 * time.Second

// restoring is a swarm from a backup, ready to be written to the disk.
type restoring struct {
	id    identity.State
	state *store.Snapshot
}

// Restore makes a node that is in no swarm the only manager of the swarm in a backup. The
// node takes the ID of one of the former managers.
func (m *Membership) Restore(ctx context.Context, file io.Reader, o backup.RestoreOptions) (backup.Summary, error) {
	if !o.DryRun && m.checkFree() != nil {
		return backup.Summary{}, errkind.Errorf(errdefs.ErrConflict,
			`This node is already part of a swarm. Restore the backup on a new node, or after "docker swarm leave --force" on this one.`)
	}
	b, err := readBackup(file, o.Key)
	if errors.Is(err, seal.ErrDamaged) {
		err = errors.New("the backup is damaged or incomplete: take another copy of it")
	}
	if err != nil {
		return backup.Summary{}, errkind.Errorf(errdefs.ErrInvalidArgument, "%w", err)
	}
	summary := b.summary()
	if o.DryRun {
		return summary, nil
	}
	r, err := m.prepareRestore(ctx, b, requestedAddresses{o.ListenAddr, o.AdvertiseAddr, o.DataPathAddr})
	if err != nil {
		return summary, err
	}
	if err = checkGone(ctx, r.id, summary.Managers); err != nil {
		return summary, err
	}
	if err = m.checkFree(); err != nil { // again: seconds have passed
		return summary, err
	}
	summary.Restored = new(describeManager(r.state, r.id.NodeID, r.id.Advertise))
	return summary, m.ask(ctx, &call{restore: r, reply: make(chan error, 1)})
}

// prepareRestore makes this node's identity and the swarm's first state, in memory.
func (m *Membership) prepareRestore(ctx context.Context, b *savedSwarm, as requestedAddresses) (*restoring, error) {
	at, err := m.addresses(as)
	if err != nil {
		return nil, err
	}
	if err = canListen(ctx, at.listen); err != nil {
		return nil, err
	}
	snap, now := b.state.Snapshot(), time.Now()
	self := replacedManager(snap, b.Node, at)
	index, epoch := restorePoint(snap, now)
	id := identity.State{
		ClusterID: snap.Cluster().ID, NodeID: self.ID, RaftID: ident.NewID(), Epoch: epoch, Roots: ca.Roots(&snap.Cluster().RootCA),
		Advertise: at.advertise.String(), ListenAs: as.listen, AdvertiseAs: as.advertise, DataPathAs: as.dataPath,
	}
	authority := ca.New(ca.Config{
		Certificate: func() (tls.Certificate, error) { return tls.X509KeyPair(b.Certificate, b.Key) },
		Logger:      m.cfg.Logger,
	})
	if id.Certificate, id.Key, err = authority.Replace(ctx, snap, self, index); err != nil {
		return nil, fmt.Errorf("issue this manager's certificate: %w", err)
	}
	if err = checkIssued(id); err != nil {
		return nil, err
	}
	command, err := planRestore(snap, self, index, now, seal.NewSecret(), seal.NewSecret()).Encode(now)
	if err != nil {
		return nil, err
	}
	if err = b.state.Apply(index, command); err != nil {
		return nil, err
	}
	return &restoring{id, b.state.Snapshot()}, nil
}

// checkGone returns an error if one of the former managers still runs: there would be two
// swarms with the same workers.
func checkGone(ctx context.Context, id identity.State, managers []backup.Manager) error {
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

// restore writes a restored swarm to the disk. After its last write the node is a member,
// also if the process ends. The rest is a forced recovery: see [managerRole.recovered].
func (m *Membership) restore(ctx context.Context, r *restoring) error {
	if err := m.makeRoom(); err != nil {
		return err
	}
	if err := replica.Seed(m.replica(r.id.RaftID, r.id), r.state); err != nil {
		return err
	}
	if err := m.become(r.id); err != nil {
		return err
	}
	m.cfg.Logger.WarnContext(ctx, "restored the swarm from a backup", "node", r.id.NodeID, "epoch", r.id.Epoch)
	return nil
}
