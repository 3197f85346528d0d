package membership

import (
	"context"
	"errors"
	"io"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/membership/address"
	"skep/appliance/membership/managerrole"
	"skep/pki/backup"
	"skep/pki/seal"
	"skep/store/errkind"
	"skep/store/replica"
	"skep/store/unlockkey"
)

// Backup writes the swarm's state, with every acknowledged change. Without a passphrase
// it is sealed with the unlock key.
func (m *Membership) Backup(ctx context.Context, w io.Writer, passphrase seal.Secret) error {
	return m.BackupFor(ctx, w, passphrase, backup.Origin{})
}

// Rehearsal reports whether the node's swarm was restored for practice. A node that is being reset
// may have no keystore open.
func (m *Membership) Rehearsal() bool { return m.cfg.Keys != nil && m.cfg.Keys.State().Rehearsal }

// BackupFor is [Membership.Backup] for a backup that goes to a target.
func (m *Membership) BackupFor(ctx context.Context, w io.Writer, passphrase seal.Secret, origin backup.Origin) error {
	p, err := m.Store(ctx)
	if err != nil {
		return err
	}
	if len(passphrase) == 0 {
		unlockkey.AwaitConfirmation(ctx, p)
	}
	return managerrole.WriteBackup(w, p.Snapshot(), m.cfg.Keys.State(), passphrase, origin)
}

// Restore makes a node that is in no swarm the only manager of the swarm in a backup. The
// node takes the ID of one of the former managers.
func (m *Membership) Restore(ctx context.Context, file io.Reader, o backup.RestoreOptions) (backup.Summary, error) {
	if !o.DryRun && m.checkFree() != nil {
		return backup.Summary{}, errkind.Errorf(errdefs.ErrConflict,
			`This node is already part of a swarm. Restore the backup on a new node, or after "docker swarm leave --force" on this one.`)
	}
	b, err := managerrole.ReadBackup(file, o.Key)
	if errors.Is(err, seal.ErrDamaged) {
		err = errors.New("the backup is damaged or incomplete: use another copy of it")
	}
	if err != nil {
		return backup.Summary{}, errkind.Errorf(errdefs.ErrInvalidArgument, "%w", err)
	}
	summary := b.Summary()
	if o.DryRun {
		return summary, nil
	}
	r, err := m.prepareRestore(ctx, b, o)
	if err == nil && !o.Rehearse { // A rehearsal is made while the real swarm runs, and leaves it alone.
		err = managerrole.CheckGone(ctx, r.Identity, summary.Managers)
	}
	if err != nil {
		return summary, err
	}
	summary.Rehearsal = o.Rehearse
	summary.Outcomes = r.Outcomes
	if o.LoadImages != nil {
		summary.Outcomes = append(o.LoadImages(summary.Images), summary.Outcomes...)
	}
	if ctx.Err() != nil {
		return summary, context.Cause(ctx)
	}
	if err = m.checkFree(); err != nil { // again: seconds have passed
		return summary, err
	}
	summary.Restored = new(r.Manager())
	return summary, m.ask(ctx, &call{restore: r, reply: make(chan error, 1)})
}

// restore writes a restored swarm to the disk. After its last write the node is a member,
// also if the process ends. The rest is a forced recovery: see package managerrole.
func (e *entrance) restore(ctx context.Context, r *managerrole.Restored) error {
	if err := e.makeRoom(); err != nil {
		return err
	}
	if err := replica.Seed(e.replicas.Replica(r.Identity.RaftID, r.Identity), r.State); err != nil {
		return err
	}
	if err := e.become(r.Identity); err != nil {
		return err
	}
	e.cfg.Logger.WarnContext(ctx, "restored the swarm from a backup", "node", r.Identity.NodeID, "epoch", r.Identity.Epoch)
	return nil
}

// prepareRestore makes this node's identity and the swarm's first state, in memory.
func (m *Membership) prepareRestore(ctx context.Context, b *managerrole.Backup, o backup.RestoreOptions) (*managerrole.Restored, error) {
	as := address.Requested{Listen: o.ListenAddr, Advertise: o.AdvertiseAddr, DataPath: o.DataPathAddr}
	if o.Rehearse {
		if as != (address.Requested{}) {
			return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "a restore test (--rehearse) accepts no address options: it listens only on this machine")
		}
		as = address.Requested{Listen: managerrole.RehearsalAddress, Advertise: managerrole.RehearsalAddress, DataPath: managerrole.RehearsalAddress}
	}
	at, err := m.chooser().Choose(as)
	if err != nil {
		return nil, err
	}
	if has := m.cfg.HasVolume; has != nil {
		b.HasVolume = func(name string) bool { return has(ctx, name) }
	}
	if err = address.CanListen(ctx, at.Listen); err != nil {
		return nil, err
	}
	select {
	case <-m.running:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	return b.Prepare(ctx, managerrole.RestoringMachine{As: as, At: at, Description: m.parts.Describe(swarm.TLSInfo{})}, o, checkIssued, m.cfg.Logger)
}
