package volumeapi

import (
	"context"
	"net/http"
	"slices"
	"time"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/store"
	"skep/store/object"
	"skep/store/volumes"
)

// verdictTimeout is how long a promotion waits for the leader to find a silent home up, away or down.
const verdictTimeout = 30 * time.Second

func (a *API) proposePromotions(w http.ResponseWriter, r *http.Request) error {
	ctx, name := r.Context(), r.PathValue("name")
	s, err := a.awaitVerdict(ctx, name)
	if err != nil {
		return err
	}
	e, err := editOrCreate(s, name)
	if err != nil {
		return err
	}
	var want volumes.Choice
	if data := httpapi.Param(r, "data"); data != "" {
		want.Data, want.Replace = map[string]string{name: data}, true
	}
	if node := httpapi.Param(r, "node"); node != "" {
		n, missing := s.Nodes.Find(node)
		if missing != nil {
			return missing
		}
		want.Node = n.ID
	}
	f := a.survey(ctx, s, Measured{Name: name})
	ps, err := volumes.Promotions(s, e.New, f.pieces, want)
	if err != nil && e.Old == nil && !want.Replace {
		_, err = find(s, name) // no node has data of that name, either
	}
	if err != nil {
		return err
	}
	reply := api.Promotions{Now: time.Now(), Replace: want.Replace}
	for _, p := range ps {
		reply.Copies = append(reply.Copies, promotionView(s, p, f))
	}
	return httpapi.WriteJSON(w, http.StatusOK, reply)
}

// awaitVerdict returns the state once the home of a volume is up, or known to be down or away. A
// promotion in the seconds before that could leave a task that nothing stops.
func (a *API) awaitVerdict(ctx context.Context, name string) (*store.Snapshot, error) {
	s, err := a.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	p, err := a.State.Swarm.Store(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, verdictTimeout)
	defer cancel()
	for undecided(s, volumes.Named(s, name)) {
		ch := p.Since(p.Snapshot().Index)
		if s = ch.Snapshot; !undecided(s, volumes.Named(s, name)) {
			break
		}
		select {
		case <-ch.Changed:
		case <-ctx.Done():
			return s, nil // the rules refuse the promotion, and say why
		}
	}
	return s, nil
}

func undecided(s *store.Snapshot, v *object.Volume) bool {
	if v == nil || !volumes.Away(s, v.Home) {
		return false
	}
	n, _ := s.Nodes.Get(v.Home)
	return object.NodeReasonOf(n.Status) != object.NodeAway
}

func promotionView(s *store.Snapshot, p volumes.Promotion, f findings) api.Promotion {
	v := p.Volume
	out := api.Promotion{Volume: v.Name, Node: volumes.NodeName(s, p.Node), NodeID: p.Node, Data: new(pieceView(s, &p.Piece)), Stays: p.Stays(s)}
	if p.Serves(v) {
		out.Taken = instant(p.Taken)
	}
	if _, member := s.Nodes.Get(v.Home); member && !volumes.Up(s, v.Home) {
		out.Unreached = volumes.NodeName(s, v.Home)
	}
	for _, o := range f.pieces {
		if o.Name == v.Name && o.Whole && o.Role != volumes.Mirror && o.Handle() != p.Handle() {
			view := pieceView(s, &o)
			_, view.Recorded = f.unheard[o.Node]
			out.Others = append(out.Others, view)
		}
	}
	return out
}

// promote promotes only data that the user has seen, or newer data in the same directory.
func (a *API) promote(w http.ResponseWriter, r *http.Request) error {
	ctx, name := r.Context(), r.PathValue("name")
	req, err := httpapi.Decode[api.Promotions](r)
	switch {
	case err != nil:
		return err
	case req.Empty:
		return a.change(w, r, startEmpty)
	case len(req.Copies) == 0:
		return httpapi.Invalid("the request names no copy")
	}
	s, err := a.State.Read(ctx)
	if err != nil {
		return err
	}
	pieces := a.survey(ctx, s, Measured{}).pieces
	err = a.State.Change(ctx, func(_ *store.Snapshot, tx *store.Tx) error { return promote(tx, name, pieces, req) })
	if err != nil {
		return err
	}
	return a.inspect(w, r)
}

func startEmpty(tx *store.Tx, v *object.Volume) error {
	v, err := volumes.StartedEmpty(tx.Base(), v)
	if err == nil {
		tx.Update(v)
	}
	return err
}

func promote(tx *store.Tx, name string, pieces []volumes.Piece, req api.Promotions) error {
	s := tx.Base()
	e, err := editOrCreate(s, name)
	if err != nil {
		return err
	}
	want := volumes.Choice{Node: req.Copies[0].NodeID, Data: map[string]string{}, Replace: req.Replace}
	for _, seen := range req.Copies {
		if seen.Data != nil { // an earlier version of the command line names only the node
			want.Data[seen.Volume] = seen.Data.ID
		}
	}
	ps, err := volumes.Promotions(s, e.New, pieces, want)
	if err != nil {
		return err
	}
	for i, p := range ps {
		if !slices.ContainsFunc(req.Copies, func(seen api.Promotion) bool { return covers(seen, p) }) {
			return conflict("the copy of volume %s is not the one that was shown: run skep volume promote %s again", p.Volume.Name, name)
		}
		promoted := volumes.Promoted(s, p, pieces)
		if i > 0 || e.Old != nil {
			tx.Update(promoted)
			continue
		}
		e.New = promoted
		if err = checkEdit(s, e); err != nil {
			return err
		}
		tx.Create(promoted)
	}
	volumes.Follow(tx, ps, time.Now())
	return nil
}

// covers reports whether the user has agreed to a promotion.
func covers(seen api.Promotion, p volumes.Promotion) bool {
	if seen.Volume != p.Volume.Name || seen.NodeID != p.Node {
		return false
	}
	if !p.Serves(p.Volume) {
		return seen.Data != nil
	}
	sameKind := seen.Taken.IsZero() == (p.Taken == 0)
	return sameKind && !instant(p.Taken).Before(seen.Taken)
}
