package volumeapi

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"skep/admin/engine/httpapi"
	"skep/store/errkind"
	"skep/store/volumes"
)

// DiscardPiece has a node delete one directory with volume data (a [volumes.Piece]), named by its key on that node.
type DiscardPiece func(ctx context.Context, node, key string) error

// discard serves "skep volume discard". Nodes keep two kinds of directories in case a user needs their data: those
// that were set aside, for example when a promotion replaced them, and the state of a volume before it became
// empty. discard deletes one of these, by the ID that "skep volume ls --all" shows. It refuses all other kinds,
// such as the volume's live data and its standby copies.
func (a *API) discard(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	name, id := r.PathValue("name"), r.PathValue("id")
	s, err := a.State.Read(ctx)
	if err != nil {
		return err
	}
	p, err := findPiece(a.survey(ctx, s, Measured{}).pieces, name, id)
	if err != nil {
		return err
	}
	if p.Role != volumes.Aside && !p.BeforeLoss {
		return conflict("cannot discard copy %s of volume %s, whose kind is %q: only data that was set aside, or kept before a loss, can be discarded", id, name, kindOf(s, &p))
	}
	// A promotion may have chosen this directory as a volume's data, and the node may not have acted on that yet.
	for v := range s.Volumes.All() {
		if v.Home == p.Node && v.Source == p.Key {
			return conflict("copy %s has been promoted, and is about to become volume %s", id, v.Name)
		}
		isBeingPromoted := v.Source != "" && v.Error == ""
		mayBuildFromIt := v.Home == p.Node && v.ID == p.ID
		if isBeingPromoted && mayBuildFromIt {
			return conflict("volume %s is being promoted, and its new data may be built from copy %s: wait until it is ready", v.Name, id)
		}
	}
	if err = a.Discard(ctx, p.Node, p.Key); err != nil {
		return fmt.Errorf("discard the data on %s: %w", volumes.NodeName(s, p.Node), err)
	}
	return httpapi.WriteJSON(w, http.StatusOK, pieceView(s, &p))
}

// findPiece returns the piece of a volume that a user has named by its ID.
func findPiece(pieces []volumes.Piece, name, id string) (volumes.Piece, error) {
	i := slices.IndexFunc(pieces, func(p volumes.Piece) bool {
		reportedByNode := p.Key != "" // otherwise it is known only from the records
		isNamed := p.Name == name && strings.EqualFold(p.Handle(), id)
		return isNamed && reportedByNode
	})
	if i < 0 {
		return volumes.Piece{}, errkind.Errorf(errdefs.ErrNotFound, "no node that is up has a copy of volume %s with the ID %s: see 'skep volume ls --all'", name, id)
	}
	return pieces[i], nil
}
