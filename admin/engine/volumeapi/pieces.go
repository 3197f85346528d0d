package volumeapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/store"
	"skep/store/homes"
	"skep/store/object"
	"skep/store/volumes"
)

// Over time a volume leaves data on several nodes: the live directory on its home, standby copies, and directories
// that were set aside or left behind. Each such directory is a "piece". Only the nodes know all of theirs, so this
// file asks them. "skep volume ls --all" shows the result, and a promotion chooses from it.

// piecesTimeout limits how long one node takes to list and measure its pieces.
const piecesTimeout = 25 * time.Second

// Measured selects the volumes for whose pieces a node also finds the size and the last write.
type Measured struct {
	All bool
	// Name is that of a volume, or empty.
	Name string
	// More are the names of further volumes.
	More []string
	// HomesFor, if set, also selects all homes, and limits the time for measuring.
	HomesFor time.Duration
}

// ListPieces returns all data of volumes that a node has.
type ListPieces func(ctx context.Context, node string, m Measured) ([]volumes.Piece, error)

// inventory has the pieces of all nodes.
type inventory struct {
	pieces []volumes.Piece
	// unheard has the reason why a node has not answered, by node ID. The pieces of such a node are taken from the
	// volumes' records.
	unheard map[string]string
}

// survey asks all nodes for their pieces.
func (a *API) survey(ctx context.Context, s *store.Snapshot, m Measured) inventory {
	answers := remote.Each(slices.Collect(s.Nodes.All()), func(n *object.Node) ([]volumes.Piece, error) {
		return a.piecesOn(ctx, s, n, m)
	})
	f := inventory{unheard: map[string]string{}}
	for _, answer := range answers {
		f.pieces = append(f.pieces, answer.Value...)
		if answer.Err != nil {
			f.unheard[answer.Node.ID] = answer.Err.Error()
		}
	}
	slices.SortStableFunc(f.pieces, func(a, b volumes.Piece) int { return cmp.Compare(a.Node, b.Node) })
	return f
}

// piecesOn returns the pieces of one node. If the node cannot be asked, it returns the recorded pieces, and an error
// that says why.
func (a *API) piecesOn(ctx context.Context, s *store.Snapshot, n *object.Node, m Measured) ([]volumes.Piece, error) {
	switch {
	case !volumes.Up(s, n.ID):
		return volumes.Recorded(s, n.ID), errors.New("it is " + string(n.Status.State))
	case a.Pieces == nil:
		return volumes.Recorded(s, n.ID), nil
	}
	ctx, cancel := context.WithTimeout(ctx, piecesTimeout)
	defer cancel()
	pieces, err := a.Pieces(ctx, n.ID, m)
	if err != nil {
		return volumes.Recorded(s, n.ID), err
	}
	return pieces, nil
}

func (f inventory) unheardNodes(s *store.Snapshot) (list []api.Unheard) {
	for node, why := range f.unheard {
		list = append(list, api.Unheard{Node: volumes.NodeName(s, node), Why: why})
	}
	slices.SortFunc(list, func(a, b api.Unheard) int { return cmp.Compare(a.Node, b.Node) })
	return list
}

// listPieces serves "skep volume ls --all".
func (a *API) listPieces(w http.ResponseWriter, r *http.Request) error {
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	f := a.survey(r.Context(), s, Measured{All: true})
	reply := api.Pieces{Now: time.Now(), Pieces: []api.Piece{}, Unheard: f.unheardNodes(s)}
	left := leftBehind(s)
	for _, p := range f.pieces {
		view := pieceView(s, &p)
		if p.Role == volumes.Local && left(&p) {
			view.Kind = api.PieceLeftBehind
		}
		_, view.Recorded = f.unheard[p.Node]
		reply.Pieces = append(reply.Pieces, view)
	}
	slices.SortStableFunc(reply.Pieces, func(a, b api.Piece) int {
		return cmp.Or(cmp.Compare(a.Volume, b.Volume), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Kind, b.Kind), a.Taken.Compare(b.Taken))
	})
	return httpapi.WriteJSON(w, http.StatusOK, reply)
}

func pieceView(s *store.Snapshot, p *volumes.Piece) api.Piece {
	return api.Piece{
		ID: p.Handle(), Volume: p.Name, Node: volumes.NodeName(s, p.Node), NodeID: p.Node, Kind: kindOf(s, p), Local: p.Volume,
		Whole: p.Whole, Taken: instant(p.Taken), Size: p.Size, Files: p.Files, LastWrite: instant(p.Written),
	}
}

// kindOf returns the kind that users see for a piece. The node knows only the directory's role on its own disk. The
// volume's record adds whether the swarm still uses the directory, and for what.
func kindOf(s *store.Snapshot, p *volumes.Piece) api.PieceKind {
	v, hasRecord := s.Volumes.Get(p.ID)
	switch {
	case p.Role == volumes.Local:
		return api.PieceLocal
	case p.Role == volumes.Mirror:
		return api.PieceMirror
	case p.BeforeLoss:
		return api.PieceBeforeLoss
	case p.Role == volumes.Earlier:
		return api.PieceEarlier
	case !hasRecord && p.ID != "":
		return api.PieceOfFormerSwarm
	case p.Role == volumes.Aside || !hasRecord:
		return api.PieceSetAside
	case p.Role == volumes.Unpacked:
		return api.PieceUnpacked
	case p.Role != volumes.Copy && (p.Node == v.Home || p.Node == v.Rival): // a rival also claims to be the home
		return api.PieceHome
	case v.Move != nil && v.Move.To == p.Node:
		return api.PieceArriving
	}
	if c := volumes.CopyOn(v, p.Node); c != nil && c.Standby() {
		return api.PieceStandby
	}
	return api.PieceLeftBehind
}

// leftBehind returns a function that reports whether a local volume is no longer the one that tasks get under its
// name. Either their slot has moved to another node, or a swarm volume has taken the name.
func leftBehind(s *store.Snapshot) func(*volumes.Piece) bool {
	type at struct{ node, name string }
	left := map[at]bool{}
	for svc := range s.Services.All() {
		for _, l := range homes.Left(s, svc) {
			left[at{l.From.Node, l.Name}] = true
		}
	}
	return func(p *volumes.Piece) bool { return left[at{p.Node, p.Name}] || volumes.Named(s, p.Name) != nil }
}
