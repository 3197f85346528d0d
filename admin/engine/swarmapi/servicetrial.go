package swarmapi

import (
	"cmp"
	"net/http"
)

// tryService refuses a spec as createService would, apart from its name and volumes, and changes nothing.
func (a *API) tryService(_ http.ResponseWriter, r *http.Request) error {
	spec, _, decodeErr := decodeService(r)
	s, err := a.State.Read(r.Context())
	if err = cmp.Or(decodeErr, err); err != nil {
		return err
	}
	if err = a.checkService(r.Context(), s, "", &spec); err != nil {
		return err
	}
	if err = a.Guard.AllowService(r.Context(), s, spec); err != nil {
		return err
	}
	return a.checkDockerPaths(r.Context(), s, nil, spec)
}
