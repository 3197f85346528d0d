package appliance

import (
	"context"

	"skep/admin/engine/volumeapi"
	"skep/appliance/wire/volumerpc"
	"skep/store/volumes"
)

// volumePieces lists every directory with data of a volume on the node with the given ID, which may be this one.
// "skep volume ls --all" shows these pieces: the data in use, copies, and data that was kept after a failure.
func (n *node) volumePieces(ctx context.Context, id string, m volumeapi.Measured) ([]volumes.Piece, error) {
	return volumerpc.NewClient(n.membership.Connect).Pieces(ctx, id, volumerpc.Measure(m))
}

// discardPiece has a node delete the piece with the given key, for "skep volume discard".
func (n *node) discardPiece(ctx context.Context, id, key string) error {
	return volumerpc.NewClient(n.membership.Connect).Discard(ctx, id, key)
}

func (n *node) preparePiece(ctx context.Context, id, key, cloneID, cloneName string) (string, error) {
	return volumerpc.NewClient(n.membership.Connect).Prepare(ctx, id, key, volumerpc.Ref{ID: cloneID, Name: cloneName})
}
