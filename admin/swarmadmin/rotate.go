package swarmadmin

import (
	"net/http"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/httpapi"
)

func (h handlers) rotateToken(role swarm.NodeRole) httpapi.Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		tokens, err := h.cluster.RotateToken(r.Context(), role)
		if err != nil {
			return err
		}
		return writeToken(w, r, tokens, role)
	}
}

func (h handlers) rotateUnlockKey(w http.ResponseWriter, r *http.Request) error {
	key, err := h.cluster.RotateUnlockKey(r.Context())
	if err != nil {
		return err
	}
	return writeKey(w, r, key)
}

func (h handlers) rotateCA(w http.ResponseWriter, r *http.Request) error {
	c, err := h.cluster.RotateCA(r.Context())
	if err != nil {
		return err
	}
	s, err := h.cluster.Swarm.Replica()
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, rotationOf(s, c))
}

// withoutInput refuses a request with a body, whose sender expects it to have an effect. It allows {}, which some HTTP
// clients send with every POST.
func withoutInput(next httpapi.Handler) httpapi.Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		body, err := readBody(r)
		if err != nil {
			return err
		}
		if text := strings.TrimSpace(string(body)); text != "" && text != "{}" {
			return httpapi.Invalid("this route takes no body, so nothing was rotated: to change settings, use POST /swarm/update")
		}
		return next(w, r)
	}
}
