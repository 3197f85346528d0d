package volumeapi

import (
	"maps"
	"net/http"
	"slices"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// fill records the progress of a client that copies a project's folder into a new volume. No task may start on
// partial data, so the volume has the label [labelspec.Fill] until the copy is complete. The label's value goes from
// "declared" to "placed" (the volume may get a node) and "copying", and the step "done" removes it. fill never sets
// the label on a volume that lacks it, because tasks may be using that volume.
func (a *API) fill(w http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[api.FillRequest](r)
	if err != nil {
		return err
	}
	if !slices.Contains([]string{labelspec.FillPlaced, labelspec.FillCopying, labelspec.FillDone}, req.Step) {
		return httpapi.Invalid("the step %.40q is not %s, %s or %s", req.Step, labelspec.FillPlaced, labelspec.FillCopying, labelspec.FillDone)
	}
	if err = a.place(r.Context(), r.PathValue("name"), req.Services, req.Step == labelspec.FillPlaced); err != nil {
		return err
	}
	return a.change(w, r, func(tx *store.Tx, v *object.Volume) error {
		isCopying := v.Labels[labelspec.Fill] == labelspec.FillCopying
		endsCopy := isCopying && req.Step == labelspec.FillDone
		switch {
		case !volumes.Unfilled(v), isCopying && req.Step == labelspec.FillPlaced:
			// The request comes from a repeated or concurrent deploy, and the volume is past this step.
			return nil
		case endsCopy && admin.Caller(r.Context()).Role < admin.Admin:
			// Only admins can copy files, so this caller cannot have completed the interrupted copy.
			return conflict("an admin's copy to volume %s was interrupted: that admin has to deploy the stack again", v.Name)
		}
		v = object.Copy(v)
		v.Labels = maps.Clone(v.Labels)
		v.Labels[labelspec.Fill] = req.Step
		if req.Step == labelspec.FillDone {
			delete(v.Labels, labelspec.Fill)
		}
		tx.Update(v)
		return nil
	})
}
