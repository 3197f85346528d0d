package volumeapi

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"skep/admin/engine/httpapi"
	"skep/admin/volumeview"
	"skep/store"
	"skep/store/object"
	"skep/store/volumes"
)

func (a *API) adopt(w http.ResponseWriter, r *http.Request) error {
	ctx, name := r.Context(), r.PathValue("name")
	req, err := httpapi.Decode[volumeview.AdoptRequest](r)
	if err != nil {
		return err
	}
	s, err := a.State.Read(ctx)
	if err != nil {
		return err
	}
	n, err := findNode(s, req.Node)
	if err != nil {
		return err
	}
	if _, err = adoption(s, name, n.ID, req.Options); err != nil {
		return err
	}
	if err = a.checkLocal(ctx, s, n, name); err != nil {
		return err
	}
	if err = a.edit(ctx, func(s *store.Snapshot) (*volumes.Edit, error) { return adoption(s, name, n.ID, req.Options) }); err != nil {
		return err
	}
	return a.inspect(w, r)
}

func findNode(s *store.Snapshot, ref string) (*object.Node, error) {
	if ref == "" {
		return nil, httpapi.Invalid("the request names no node")
	}
	return s.Nodes.Find(ref)
}

// checkLocal refuses to adopt what is not a plain local volume of a node.
func (a *API) checkLocal(ctx context.Context, s *store.Snapshot, n *object.Node, name string) error {
	node := volumes.NodeName(s, n.ID)
	switch {
	case !volumes.Up(s, n.ID):
		return conflict("node %s is %s: bring it back first", node, n.Status.State)
	case !hasVolumes(n):
		return conflict("node %s runs a version of Skep without volumes of the swarm: update it first", node)
	}
	local, err := a.localOn(ctx, s, n.ID)
	switch v, ok := local[name]; {
	case err != nil:
		return err
	case !ok:
		return conflict("node %s has no local volume %s: see docker volume ls on that node", node, name)
	case v.Mounted:
		return conflict("volume %s on %s has mount options, so its data is not the node's to move or copy", name, node)
	}
	return nil
}

// adoption makes a node's local volume the data of a name. A record may exist if it has no data, or
// if the node is its home and cannot provide the data.
func adoption(s *store.Snapshot, name, node string, options map[string]string) (e *volumes.Edit, err error) {
	v := volumes.Named(s, name)
	if v != nil {
		e = volumes.NewEdit(v)
	} else if e, err = volumes.Create(name, nil); err != nil {
		return nil, err
	}
	switch {
	case v == nil, v.Home == "" && v.Move == nil:
		e.New = volumes.Settle(e.New, node, object.OriginLocal)
	case v.Error != "" && v.Move == nil && (v.Origin == object.OriginNew || v.Origin == object.OriginLocal || v.Home == node):
		volumes.Rehome(e.New, node, object.OriginLocal)
		volumes.Overtaken(e.New, 0)
		volumes.Choose(s, e.New)
	default:
		return nil, conflict("volume %s is a volume of the swarm already: see skep volume ls", name)
	}
	claims := claimsOn(s, name)
	for _, c := range claims {
		e.Stack = cmp.Or(e.Stack, c.Service.Spec.Labels[volumes.StackLabel])
	}
	if err = volumes.CheckCompanions(s, e.New, claims); err != nil {
		return nil, err
	}
	return e, e.SetOptions(withOptions(e.New.Options, options))
}

func withOptions(old, set map[string]string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, old)
	maps.Copy(all, set)
	return all
}

func (a *API) update(w http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[volumeview.UpdateRequest](r)
	if err != nil {
		return err
	}
	err = a.edit(r.Context(), func(s *store.Snapshot) (*volumes.Edit, error) {
		v, missing := find(s, r.PathValue("name"))
		if missing != nil {
			return nil, missing
		}
		e, options := volumes.NewEdit(v), maps.Clone(v.Options)
		for _, key := range req.Remove {
			if _, ok := v.Options[key]; !ok {
				return nil, httpapi.Invalid("volume %s has no option %q", v.Name, key)
			}
			delete(options, key)
		}
		return e, e.SetOptions(withOptions(options, req.Set))
	})
	if err != nil {
		return err
	}
	return a.inspect(w, r)
}

func (a *API) move(w http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[volumeview.MoveRequest](r)
	if err != nil {
		return err
	}
	var rate int64
	if req.Rate != "" {
		if rate, err = volumes.ParseRate(req.Rate); err != nil {
			return httpapi.Invalid("rate: %v", err)
		}
	}
	return a.change(w, r, func(tx *store.Tx, v *object.Volume) error {
		n, err := findNode(tx.Base(), req.Node)
		if err != nil {
			return err
		}
		if v.Home == n.ID && v.Move == nil && v.MoveError != "" { // the user accepts that it stays
			v = object.Copy(v)
			v.MoveError, v.MoveFailed = "", 0
			tx.Update(v)
		}
		_, err = volumes.Move(tx, v, n, rate, time.Now())
		return err
	})
}

func (a *API) cancel(w http.ResponseWriter, r *http.Request) error {
	return a.change(w, r, func(tx *store.Tx, v *object.Volume) error { return volumes.Cancel(tx, v, time.Now()) })
}

func (a *API) proposePromotions(w http.ResponseWriter, r *http.Request) error {
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	v, err := find(s, r.PathValue("name"))
	if err != nil {
		return err
	}
	ps, err := promotions(s, v, httpapi.Param(r, "node"))
	if err != nil {
		return err
	}
	reply := volumeview.Promotions{Now: time.Now()}
	for _, p := range ps {
		reply.Copies = append(reply.Copies, volumeview.Promotion{Volume: p.Volume.Name, Node: volumes.NodeName(s, p.Node), NodeID: p.Node, Taken: instant(p.Taken)})
	}
	return httpapi.WriteJSON(w, http.StatusOK, reply)
}

func promotions(s *store.Snapshot, v *object.Volume, node string) ([]volumes.Promotion, error) {
	if node != "" {
		n, err := s.Nodes.Find(node)
		if err != nil {
			return nil, err
		}
		node = n.ID
	}
	return volumes.Promotions(s, v, node)
}

// promote promotes only copies that the user has seen, or newer ones on the same node.
func (a *API) promote(w http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[volumeview.Promotions](r)
	if err != nil {
		return err
	}
	if len(req.Copies) == 0 {
		return httpapi.Invalid("the request names no copy")
	}
	return a.change(w, r, func(tx *store.Tx, v *object.Volume) error {
		ps, err := promotions(tx.Base(), v, req.Copies[0].NodeID)
		if err != nil {
			return err
		}
		for _, p := range ps {
			if !slices.ContainsFunc(req.Copies, func(seen volumeview.Promotion) bool { return covers(seen, p) }) {
				return conflict("the copy of volume %s is not the one that was shown: run skep volume promote %s again", p.Volume.Name, v.Name)
			}
		}
		volumes.Promote(tx, ps)
		return nil
	})
}

func covers(seen volumeview.Promotion, p volumes.Promotion) bool {
	return seen.Volume == p.Volume.Name && seen.NodeID == p.Node && seen.Taken.IsZero() == (p.Taken == 0) && !instant(p.Taken).Before(seen.Taken)
}
