package appliance

import (
	"context"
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

// member has the node's keys and its membership of a swarm, which a locked node lacks.
type member struct {
	keys       *identity.Keystore
	membership *membership.Membership
	unlockKey  *keystore.Keeper
	// unlocked is set once all parts that need the keystore are open. Until then, requests must not use those.
	unlocked atomic.Bool
}

func (mb *member) inSwarm() bool { return mb.keys.State().ClusterID != "" }

// describeAgain sends the managers the node's description, if it has changed.
func (mb *member) describeAgain() {
	if mb.unlocked.Load() {
		mb.membership.Refresh()
	}
}

// unlessRehearsal wraps a manager's loop so that it does nothing in a rehearsal. That is a swarm which was restored
// from a backup for practice: it has the real swarm's secrets, so it must not act on the outside world.
func (mb *member) unlessRehearsal(run func(context.Context, store.Proposer) error) func(context.Context, store.Proposer) error {
	return func(ctx context.Context, p store.Proposer) error {
		if !mb.membership.Rehearsal() {
			return run(ctx, p)
		}
		<-ctx.Done()
		return ctx.Err()
	}
}

// volumeClient returns the client for requests about the volumes on any node. In a rehearsal it only reads from
// backup targets.
func (mb *member) volumeClient() *volumerpc.Client {
	c := volumerpc.NewClient(mb.membership.Connect)
	c.ReadOnly = mb.membership.Rehearsal
	return c
}

// volumeBackups lists the backups of a volume as another node, or this one, sees them.
func (mb *member) volumeBackups(ctx context.Context, id string, target []byte, volume string, isNew bool) ([]object.Backup, error) {
	return mb.volumeClient().Backups(ctx, id, volumerpc.Repository{Target: target, Volume: volume, New: isNew})
}

// volumePieces lists every directory with data of a volume on the node with the given ID, which may be this one.
// "skep volume ls --all" shows these pieces: the data in use, copies, and data that was kept after a failure.
func (mb *member) volumePieces(ctx context.Context, id string, m volumeapi.Measured) ([]volumes.Piece, error) {
	return volumerpc.NewClient(mb.membership.Connect).Pieces(ctx, id, volumerpc.Measure(m))
}

// discardPiece has a node delete the piece with the given key, for "skep volume discard".
func (mb *member) discardPiece(ctx context.Context, id, key string) error {
	return volumerpc.NewClient(mb.membership.Connect).Discard(ctx, id, key)
}

func (mb *member) preparePiece(ctx context.Context, id, key, cloneID, cloneName string) (string, error) {
	return volumerpc.NewClient(mb.membership.Connect).Prepare(ctx, id, key, volumerpc.Ref{ID: cloneID, Name: cloneName})
}

func (mb *member) volumeUse() volumehost.UseQuery {
	return volumehost.UseQuery{Swarm: mb.membership, InSwarm: mb.inSwarm}
}
