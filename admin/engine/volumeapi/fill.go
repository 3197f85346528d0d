package volumeapi

import (
	"maps"
	"net/http"

	"skep/admin/engine/httpapi"
	"skep/admin/volumeview"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// fill notes how far a client has come with a volume's first files. It never makes a volume wait again.
func (a *API) fill(w http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[volumeview.FillRequest](r)
	if err != nil {
		return err
	}
	if req.Step != labelspec.FillPlaced && req.Step != labelspec.FillDone {
		return httpapi.Invalid("the step %.40q is neither %s nor %s", req.Step, labelspec.FillPlaced, labelspec.FillDone)
	}
	return a.change(w, r, func(tx *store.Tx, v *object.Volume) error {
		if !volumes.Unfilled(v) {
			return nil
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
