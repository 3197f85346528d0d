// Package member is the part of a node that has its keystore and its membership in a swarm.
package member

import (
	"context"
	"crypto/x509"
	"sync/atomic"

	"skep/admin/engine/volumeapi"
	"skep/appliance/keystore"
	"skep/appliance/membership"
	"skep/appliance/volumehost"
	"skep/appliance/wire/volumerpc"
	"skep/pki/identity"
	"skep/store"
	"skep/store/object"
	"skep/store/volumes"
)

// Member holds the node's keystore and its swarm membership. Its pointers are nil while the node is locked.
type Member struct {
	Keys       *identity.Keystore
	Membership *membership.Membership
	UnlockKey  *keystore.KeySaver
	// Unlocked is set once all parts that need the keystore are open. Request handlers must check it before they use
	// those parts.
	Unlocked atomic.Bool
}

// InSwarm reports whether the node has an identity in a swarm.
func (mb *Member) InSwarm() bool { return mb.Keys.State().ClusterID != "" }

// RefreshDescription sends the node's description to the managers, if it has changed.
func (mb *Member) RefreshDescription() {
	if mb.Unlocked.Load() {
		mb.Membership.Refresh()
	}
}

// UnlessRehearsal wraps a manager's loop so that it does nothing in a restore test ("rehearsal"), that is, in a swarm
// that was restored from a backup only for practice. Such a swarm has the real swarm's secrets, so it must not affect
// the outside world.
func (mb *Member) UnlessRehearsal(run func(context.Context, store.Proposer) error) func(context.Context, store.Proposer) error {
	return func(ctx context.Context, p store.Proposer) error {
		if !mb.Membership.Rehearsal() {
			return run(ctx, p)
		}
		<-ctx.Done()
		return ctx.Err()
	}
}

// VolumeClient returns the client for requests about the volumes on any node. In a restore test it does not write to
// backup targets.
func (mb *Member) VolumeClient() *volumerpc.Client {
	c := volumerpc.NewClient(mb.Membership.Connect)
	c.ReadOnly = mb.Membership.Rehearsal
	return c
}

// VolumeBackups asks the node with the given ID, which may be this one, to list the backups of a volume.
func (mb *Member) VolumeBackups(ctx context.Context, id string, target []byte, volume string, isNew bool) ([]object.Backup, error) {
	return mb.VolumeClient().Backups(ctx, id, volumerpc.Repository{Target: target, Volume: volume, New: isNew})
}

// VolumeDataDirs lists the volume data directories on the node with the given ID, which may be this one.
// "skep volume ls --all" shows them: the data in use, copies, and data that was kept after a failure.
func (mb *Member) VolumeDataDirs(ctx context.Context, id string, m volumeapi.Measured) ([]volumes.DataDir, error) {
	return volumerpc.NewClient(mb.Membership.Connect).DataDirs(ctx, id, volumerpc.Measure(m))
}

// DiscardDataDir asks a node to delete the data directory with the given key, for "skep volume discard".
func (mb *Member) DiscardDataDir(ctx context.Context, id, key string) error {
	return volumerpc.NewClient(mb.Membership.Connect).Discard(ctx, id, key)
}

// PrepareDataDir asks a node to make the data with the given key ready for use as a volume's data, and returns the key of
// the result. With cloneID, it prepares a copy for that new volume instead.
func (mb *Member) PrepareDataDir(ctx context.Context, id, key, cloneID, cloneName string) (string, error) {
	return volumerpc.NewClient(mb.Membership.Connect).Prepare(ctx, id, key, volumerpc.Ref{ID: cloneID, Name: cloneName})
}

// VolumeUse returns the query by which a node asks the managers which volumes are used by services, or are on other
// nodes.
func (mb *Member) VolumeUse() volumehost.UseQuery {
	return volumehost.UseQuery{Swarm: mb.Membership, InSwarm: mb.InSwarm}
}

// Certificate returns the node's certificate, valid or expired; nil if it has none.
func (mb *Member) Certificate() *x509.Certificate { return certificateOf(mb.Keys.State()) }

func certificateOf(s identity.State) *x509.Certificate {
	cert, _, err := s.TLS()
	if err != nil {
		return nil
	}
	return cert.Leaf
}
