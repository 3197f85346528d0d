package appliance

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

// member holds the node's keystore and its swarm membership. Its pointers are nil while the node is locked.
type member struct {
	keys       *identity.Keystore
	membership *membership.Membership
	unlockKey  *keystore.KeySaver
	// unlocked is set once all parts that need the keystore are open. Request handlers must check it before they use
	// those parts.
	unlocked atomic.Bool
}

func (mb *member) inSwarm() bool { return mb.keys.State().ClusterID != "" }

// refreshDescription sends the node's description to the managers, if it has changed.
func (mb *member) refreshDescription() {
	if mb.unlocked.Load() {
		mb.membership.Refresh()
	}
}

// unlessRehearsal wraps a manager's loop so that it does nothing in a restore test ("rehearsal"), that is, in a swarm
// that was restored from a backup only for practice. Such a swarm has the real swarm's secrets, so it must not affect
// the outside world.
func (mb *member) unlessRehearsal(run func(context.Context, store.Proposer) error) func(context.Context, store.Proposer) error {
	return func(ctx context.Context, p store.Proposer) error {
		if !mb.membership.Rehearsal() {
			return run(ctx, p)
		}
		<-ctx.Done()
		return ctx.Err()
	}
}

// volumeClient returns the client for requests about the volumes on any node. In a restore test it does not write to
// backup targets.
func (mb *member) volumeClient() *volumerpc.Client {
	c := volumerpc.NewClient(mb.membership.Connect)
	c.ReadOnly = mb.membership.Rehearsal
	return c
}

// volumeBackups asks the node with the given ID, which may be this one, to list the backups of a volume.
func (mb *member) volumeBackups(ctx context.Context, id string, target []byte, volume string, isNew bool) ([]object.Backup, error) {
	return mb.volumeClient().Backups(ctx, id, volumerpc.Repository{Target: target, Volume: volume, New: isNew})
}

// volumePieces lists the volume data directories ("pieces") on the node with the given ID, which may be this one.
// "skep volume ls --all" shows them: the data in use, copies, and data that was kept after a failure.
func (mb *member) volumePieces(ctx context.Context, id string, m volumeapi.Measured) ([]volumes.Piece, error) {
	return volumerpc.NewClient(mb.membership.Connect).Pieces(ctx, id, volumerpc.Measure(m))
}

// discardPiece asks a node to delete the data directory with the given key, for "skep volume discard".
func (mb *member) discardPiece(ctx context.Context, id, key string) error {
	return volumerpc.NewClient(mb.membership.Connect).Discard(ctx, id, key)
}

// preparePiece asks a node to make the data with the given key ready for use as a volume's data, and returns the key of
// the result. With cloneID, it prepares a copy for that new volume instead.
func (mb *member) preparePiece(ctx context.Context, id, key, cloneID, cloneName string) (string, error) {
	return volumerpc.NewClient(mb.membership.Connect).Prepare(ctx, id, key, volumerpc.Ref{ID: cloneID, Name: cloneName})
}

// volumeUse returns the query by which a node asks the managers which volumes are used by services, or are on other
// nodes.
func (mb *member) volumeUse() volumehost.UseQuery {
	return volumehost.UseQuery{Swarm: mb.membership, InSwarm: mb.inSwarm}
}

// certificate returns the node's certificate, valid or expired; nil if it has none.
func (mb *member) certificate() *x509.Certificate { return certificateOf(mb.keys.State()) }

func certificateOf(s identity.State) *x509.Certificate {
	cert, _, err := s.TLS()
	if err != nil {
		return nil
	}
	return cert.Leaf
}
