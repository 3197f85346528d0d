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

// fill notes how far a client has come with a volume's first files. It never makes a volume wait again.
func (a *API) fill(w http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[api.FillRequest](r)
	if err != nil {
		return err
	}
	if !slices.Contains([]string{labelspec.FillPlaced, labelspec.FillCopying, labelspec.FillDone}, req.Step) {
		return httpapi.Invalid("the step %.40q is not %s, %s or %s", req.Step, labelspec.FillPlaced, labelspec.FillCopying, labelspec.FillDone)
	}
	return a.change(w, r, func(tx *store.Tx, v *object.Volume) error {
		begun := v.Labels[labelspec.Fill] == labelspec.FillCopying
		switch {
		case !volumes.Unfilled(v), begun && req.Step == labelspec.FillPlaced:
			return nil
		case begun && req.Step == labelspec.FillDone && admin.Caller(r.Context()).Role < admin.Admin:
			// Only an admin can have sent the rest, and the tasks must not start on a part.
			return conflict("an admin's copy to volume %s was interrupted: that admin has to deploy the stack again", v.Name)
		}
		v = object.Copy(v)
		v.Labels = maps.Clone(v.Labels)
		if v.Labels[labelspec.Fill] = req.Step; req.Step == labelspec.FillDone {
			delete(v.Labels, labelspec.Fill)
		}
		tx.Update(v)
		return nil
	})
}
