package volumeapi

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/store"
	"skep/store/object"
	"skep/store/volumes"
)

func (a *API) adopt(w http.ResponseWriter, r *http.Request) error {
	ctx, name := r.Context(), r.PathValue("name")
	req, err := httpapi.Decode[api.AdoptRequest](r)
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
	plan := func(s *store.Snapshot) (*volumes.Edit, error) { return adoption(s, name, n.ID, req.Options) }
	_, planErr := plan(s)
	if err = cmp.Or(planErr, a.checkLocal(ctx, s, n, name)); err != nil {
		// What the node has under the name may be no local volume, but the data of an earlier one.
		if plan = a.takeover(ctx, s, name, n.ID, req.Options); plan == nil {
			return err
		}
	}
	if err = a.edit(ctx, plan); err != nil {
		return err
	}
	return a.inspect(w, r)
}

// takeover returns the plan that gives a volume without data the earlier data on a node. It is nil
// if the volume has data, or the node has none.
func (a *API) takeover(ctx context.Context, s *store.Snapshot, name, node string, options map[string]string) func(*store.Snapshot) (*volumes.Edit, error) {
	dirs := a.survey(ctx, s, Measured{Name: name}).dirs
	plan := func(s *store.Snapshot) (*volumes.Edit, error) {
		e, err := editOrCreate(s, name)
		if err != nil {
			return nil, err
		}
		if !volumes.Unused(e.New) {
			return nil, conflict("volume %s is already a swarm volume: see 'skep volume ls'", name)
		}
		ps, err := volumes.Promotions(s, e.New, dirs, volumes.Choice{Node: node})
		if err != nil {
			return nil, err
		}
		e.New = volumes.Promoted(s, ps[0], dirs)
		return e, cmp.Or(volumes.CheckCompanions(s, e.New, claimsOn(s, name)), e.SetOptions(withOptions(e.New.Options, options)))
	}
	if _, err := plan(s); err != nil {
		return nil
	}
	return plan
}

// editOrCreate returns the edit of the record of a name, which is new if there is none.
func editOrCreate(s *store.Snapshot, name string) (*volumes.Edit, error) {
	if v := volumes.Named(s, name); v != nil {
		return volumes.NewEdit(v), nil
	}
	return volumes.Create(name, nil)
}

func findNode(s *store.Snapshot, ref string) (*object.Node, error) {
	if ref == "" {
		return nil, httpapi.Invalid("the request does not specify a node")
	}
	return s.Nodes.Find(ref)
}

// checkLocal refuses to adopt what is not a plain local volume of a node.
func (a *API) checkLocal(ctx context.Context, s *store.Snapshot, n *object.Node, name string) error {
	node := volumes.NodeName(s, n.ID)
	if !volumes.Up(s, n.ID) {
		return conflict("node %s is %s: bring it back first", node, n.Status.State)
	}
	local, err := a.localOn(ctx, s, n.ID)
	switch v, ok := local[name]; {
	case err != nil:
		return err
	case !ok:
		return conflict("node %s has no local volume %s: run 'docker volume ls' on that node", node, name)
	case v.Mounted:
		return conflict("volume %s on %s has mount options, so its data is stored elsewhere and Skep cannot move or copy it", name, node)
	}
	return nil
}

// adoption makes a node's local volume the data of a name. A record may exist if it has no data, or
// if the node is its home and cannot provide the data.
func adoption(s *store.Snapshot, name, node string, options map[string]string) (e *volumes.Edit, err error) {
	if e, err = editOrCreate(s, name); err != nil {
		return nil, err
	}
	switch v := e.Old; {
	case v == nil, v.Home == "" && v.Move == nil:
		e.New = volumes.Settle(e.New, node, object.OriginLocal)
	case yieldsToLocal(v, node):
		volumes.Rehome(e.New, node, object.OriginLocal)
		volumes.Overtaken(e.New, 0)
		volumes.Choose(s, e.New)
	default:
		return nil, conflict("volume %s is already a swarm volume: see 'skep volume ls --all', and use 'skep volume promote' to replace its data", name)
	}
	claims := claimsOn(s, name)
	for _, c := range claims {
		e.Stack = cmp.Or(e.Stack, c.Service.Spec.Labels[volumes.StackLabel])
	}
	if err = volumes.CheckCompanions(s, e.New, claims); err != nil {
		return nil, err
	}
	if _, isChosen := options["shared"]; !isChosen {
		volumes.KeepSharing(e.New, claims)
	}
	return e, e.SetOptions(withOptions(e.New.Options, options))
}

// yieldsToLocal reports whether a local volume on a node may replace the home of v.
func yieldsToLocal(v *object.Volume, node string) bool {
	isStuck := v.Error != "" && v.Move == nil
	neverOpened := v.Origin == object.OriginNew || v.Origin == object.OriginLocal
	return isStuck && (neverOpened || v.Home == node)
}

func withOptions(old, set map[string]string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, old)
	maps.Copy(all, set)
	return all
}

func (a *API) update(w http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[api.VolumeUpdateRequest](r)
	if err != nil {
		return err
	}
	err = a.edit(r.Context(), func(s *store.Snapshot) (*volumes.Edit, error) {
		v, err := find(s, r.PathValue("name"))
		if err != nil {
			return nil, err
		}
		e, options := volumes.NewEdit(v), maps.Clone(v.Options)
		for _, key := range req.Remove {
			if _, ok := v.Options[key]; !ok {
				return nil, httpapi.Invalid("volume %s has no option %q", v.Name, key)
			}
			delete(options, key)
		}
		setErr := e.SetOptions(withOptions(options, req.Set))
		if _, sets := req.Set["shared"]; sets || slices.Contains(req.Remove, "shared") {
			e.NoteShared(claimsOn(s, v.Name))
		}
		return e, setErr
	})
	if err != nil {
		return err
	}
	return a.inspect(w, r)
}

func (a *API) move(w http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[api.MoveRequest](r)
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
		moveHasFailed := v.Move == nil && v.MoveError != ""
		if v.Home == n.ID && moveHasFailed { // the user accepts that it stays
			v = object.Copy(v)
			v.MoveError, v.MoveFailed = "", 0
			tx.Update(v)
		}
		_, err = volumes.Move(tx, v, n, volumes.MoveOptions{Rate: rate, Force: req.Force}, time.Now())
		return err
	})
}

func (a *API) cancel(w http.ResponseWriter, r *http.Request) error {
	return a.change(w, r, func(tx *store.Tx, v *object.Volume) error { return volumes.Cancel(tx, v, time.Now()) })
}
