package volumeapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/containerd/errdefs"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/store"
	"skep/store/object"
	"skep/store/volumes"
)

// clone serves "skep volume clone". It makes a new volume from a copy of an earlier state, or of data that was set aside,
// on the node that has it. The record is written only when the data is complete.
func (a *API) clone(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	req, err := httpapi.Decode[api.CloneRequest](r)
	if err != nil {
		return err
	}
	s, err := a.State.Read(ctx)
	if err != nil {
		return err
	}
	dirs := a.survey(ctx, s, Measured{}).dirs
	d, err := findDataDir(dirs, r.PathValue("name"), r.PathValue("id"))
	if err != nil {
		return err
	}
	edit, err := planClone(s, d, req.Name, dirs)
	if err != nil {
		return err
	}
	key, err := a.Prepare(ctx, d.Node, d.Key, edit.New.ID, req.Name)
	if err != nil {
		return fmt.Errorf("copy the data on %s: %w", volumes.NodeName(s, d.Node), err)
	}
	edit.New.Source = key
	err = a.edit(ctx, func(s *store.Snapshot) (*volumes.Edit, error) {
		_, err := planClone(s, d, req.Name, dirs) // the name may have been taken meanwhile
		return &volumes.Edit{New: object.Copy(edit.New)}, err
	})
	if errdefs.IsConflict(err) || errdefs.IsPermissionDenied(err) { // after any other error, the record may have been written
		err = errors.Join(err, a.Discard(context.WithoutCancel(ctx), d.Node, key))
	}
	if err != nil {
		return err
	}
	r.SetPathValue("name", req.Name)
	return a.inspect(w, r)
}

// planClone returns the new volume for a copy of d, without its Source.
func planClone(s *store.Snapshot, d volumes.DataDir, name string, dirs []volumes.DataDir) (*volumes.Edit, error) {
	e, err := volumes.Create(name, nil)
	switch {
	case err != nil:
		return nil, err
	case !isKept(d):
		return nil, conflict("cannot clone copy %s of volume %s, whose kind is %q: only an earlier state, or data that was set aside, can be cloned", d.Handle(), d.Name, kindOf(s, &d))
	case volumes.Named(s, name) != nil, slices.ContainsFunc(dirs, func(o volumes.DataDir) bool { return o.Volume == name }):
		return nil, conflict("volume %s already exists: choose another name", name)
	}
	e.New = volumes.Settle(e.New, d.Node, object.OriginKept)
	volumes.Choose(s, e.New)
	return e, errors.Join(checkEdit(s, e), volumes.CheckCompanions(s, e.New, claimsOn(s, name)))
}

// isKept reports whether d is an earlier state, or data that was set aside.
func isKept(d volumes.DataDir) bool { return d.Role == volumes.Earlier || d.Role == volumes.Aside }
