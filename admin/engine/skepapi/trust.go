package skepapi

import (
	"context"
	"net/http"

	"github.com/moby/moby/api/types/registry"

	"skep/admin"
	"skep/admin/engine/httpapi"
)

const trustPattern = "GET /skep/trust"

// TrustDecision says whether a node runs an image, and why.
type TrustDecision struct {
	Image, Node  string
	Trusted      bool
	Rule, Reason string
}

// TrustCheck returns the decision about an image.
type TrustCheck func(ctx context.Context, ref string, auth *registry.AuthConfig) (TrustDecision, error)

func (a *API) trustRoutes() []admin.Route {
	return []admin.Route{a.Router.Read(trustPattern, a.Nodes.OnNode(a.imageTrust))}
}

func (a *API) imageTrust(w http.ResponseWriter, r *http.Request) error {
	ref := httpapi.Param(r, "image")
	if ref == "" {
		return httpapi.Invalid("no image to check: the parameter image is missing")
	}
	auth, err := httpapi.RegistryAuth(r)
	if err != nil {
		return err
	}
	d := TrustDecision{Image: ref, Trusted: true}
	if a.Trust != nil {
		if d, err = a.Trust(r.Context(), ref, auth); err != nil {
			return err
		}
	}
	return httpapi.WriteJSON(w, http.StatusOK, d)
}
