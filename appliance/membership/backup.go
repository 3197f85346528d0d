package membership

import (
	"context"
	"errors"
	"io"

	"github.com/containerd/errdefs"

	"skep/appliance/membership/address"
	"skep/appliance/membership/swarmbackup"
	"skep/pki/backup"
	"skep/pki/seal"
	"skep/store/errkind"
	"skep/store/replica"
)

// Backup writes the swarm's state, with every acknowledged change. Without a passphrase
// it is sealed with the unlock key.
func (m *Membership) Backup(ctx context.Context, w io.Writer, passphrase seal.Secret) error {
	p, err := m.Store(ctx)
	if err != nil {
		return err
	}
	return swarmbackup.Write(w, p.Snapshot(), m.cfg.Keys.State(), passphrase)
}

// Restore makes a node that is in no swarm the only manager of the swarm in a backup. The
// node takes the ID of one of the former managers.
func (m *Membership) Restore(ctx context.Context, file io.Reader, o backup.RestoreOptions) (backup.Summary, error) {
	if !o.DryRun && m.checkFree() != nil {
		return backup.Summary{}, errkind.Errorf(errdefs.ErrConflict,
			`This node is already part of a swarm. Restore the backup on a new node, or after "docker swarm leave --force" on this one.`)
	}
	b, err := swarmbackup.Read(file, o.Key)
	if errors.Is(err, seal.ErrDamaged) {
		err = errors.New("the backup is damaged or incomplete: take another copy of it")
	}
	if err != nil {
		return backup.Summary{}, errkind.Errorf(errdefs.ErrInvalidArgument, "%w", err)
	}
	summary := b.Summary()
	if o.DryRun {
		return summary, nil
	}
	r, err := m.prepareRestore(ctx, b, address.Requested{Listen: o.ListenAddr, Advertise: o.AdvertiseAddr, DataPath: o.DataPathAddr})
	if err != nil {
		return summary, err
	}
	if err = swarmbackup.CheckGone(ctx, r.Identity, summary.Managers); err != nil {
		return summary, err
	}
	if err = m.checkFree(); err != nil { // again: seconds have passed
		return summary, err
	}
	summary.Restored = new(r.Manager())
	return summary, m.ask(ctx, &call{restore: r, reply: make(chan error, 1)})
}

// restore writes a restored swarm to the disk. After its last write the node is a member,
// also if the process ends. The rest is a forced recovery: see package managerrole.
func (m *Membership) restore(ctx context.Context, r *swarmbackup.Restored) error {
	if err := m.makeRoom(); err != nil {
		return err
	}
	if err := replica.Seed(m.replicas.Replica(r.Identity.RaftID, r.Identity), r.State); err != nil {
		return err
	}
	if err := m.become(r.Identity); err != nil {
		return err
	}
	m.cfg.Logger.WarnContext(ctx, "restored the swarm from a backup", "node", r.Identity.NodeID, "epoch", r.Identity.Epoch)
	return nil
}

// prepareRestore makes this node's identity and the swarm's first state, in memory.
func (m *Membership) prepareRestore(ctx context.Context, b *swarmbackup.Backup, as address.Requested) (*swarmbackup.Restored, error) {
	at, err := m.chooser().Choose(as)
	if err != nil {
		return nil, err
	}
	if err = address.CanListen(ctx, at.Listen); err != nil {
		return nil, err
	}
	return b.Prepare(ctx, as, at, checkIssued, m.cfg.Logger)
}
