package stackplan

import (
	"context"
	"net/http"
	"slices"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/stackcopy"
	"skep/admin/engine/volumeapi"
	"skep/store"
)

// planCopy returns the objects that a stack gets if it is a copy of another, or is to become one, and notes on them.
func (a *API) planCopy(ctx context.Context, s *store.Snapshot, name string, wanted api.StackObjects, o api.CopyOptions) (api.StackObjects, []string, error) {
	var data api.StackCopy
	isolated, notes, isolationErr := stackcopy.Isolate(s, name, wanted, o, admin.Caller(ctx).Role)
	if o.From != "" {
		var err error
		if data, err = a.copyVolumes(ctx, volumeapi.CopyRequest{CopyOptions: o, Stack: name, Specs: wanted.Services, DryRun: true}); err != nil {
			return wanted, nil, err // first, because a misspelt source explains the other refusals
		}
	}
	return isolated, slices.Concat(data.Notes, notes), isolationErr
}

// copyStack creates the volumes of a stack with the data of another, unless the stack's deploy would be refused. The
// leader fills them, and no task starts on one until then.
func (a *API) copyStack(w http.ResponseWriter, r *http.Request) error {
	ctx, name := r.Context(), r.PathValue("name")
	req, err := httpapi.Decode[api.StackRequest](r)
	if err != nil {
		return err
	}
	admin.NameObject(ctx, name)
	if req.Copy.From == "" {
		return httpapi.Invalid("Copy.From: expected the name of the stack to copy")
	}
	req.OnlyCheck = true
	wanted, _, err := a.PlanFile(ctx, name, req)
	if err != nil {
		return err
	}
	reply, err := a.copyVolumes(ctx, volumeapi.CopyRequest{CopyOptions: req.Copy, Stack: name, Specs: wanted.Services})
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, reply)
}

func (a *API) copyVolumes(ctx context.Context, req volumeapi.CopyRequest) (api.StackCopy, error) {
	s, err := a.State.Read(ctx)
	if err != nil {
		return api.StackCopy{}, err
	}
	req.Continues = stackcopy.Unfinished(s, req.Stack)
	return a.Volumes.CopyStack(ctx, s, req)
}
