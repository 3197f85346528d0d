package swarmadmin

import (
	"bytes"
	"net/http"
	"net/url"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/pki/identity"
	"skep/store"
	"skep/store/unlockkey"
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

// rotateUnlockKey changes to the key in the body, or to a new one if the request has no body.
func (h handlers) rotateUnlockKey(w http.ResponseWriter, r *http.Request) error {
	body, err := readBody(r)
	if err != nil {
		return err
	}
	write := func(s *store.Snapshot) error {
		key := identity.FormatUnlockKey(s.Cluster().UnlockKey)
		lagging := awaited(unlockkey.NeedOldKey(s))
		for _, n := range lagging { // for a response that is the bare key
			w.Header().Add("Skep-Need-Old-Key", url.PathEscape(n.Hostname))
		}
		return writeSecret(w, r, key, api.RotatedKey{UnlockKey: key, NeedOldKey: lagging})
	}
	// That is what curl sends for a key file that is empty or missing. Its user would not save the key of the response.
	isEmptyFile := r.Header.Get("Content-Length") == "0" && r.Header.Get("Content-Type") == "application/x-www-form-urlencoded"
	isBlankFile := len(body) > 0 && len(bytes.TrimSpace(body)) == 0
	if isEmpty(body) && !isEmptyFile && !isBlankFile {
		if err := h.cluster.BeginKeyRotation(r.Context()); err != nil {
			return err
		}
		return h.cluster.SendUnlockKey(w, r, false, withAutolock(write))
	}
	key, err := parseKey(body)
	if err != nil {
		return err
	}
	s, err := h.cluster.RotateTo(r.Context(), key)
	if err != nil {
		return err
	}
	return write(s)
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

// isEmpty also accepts {}, which some HTTP clients send with every POST.
func isEmpty(body []byte) bool {
	text := strings.TrimSpace(string(body))
	return text == "" || text == "{}"
}

// withoutInput refuses a request with a body, whose sender expects it to have an effect.
func withoutInput(next httpapi.Handler) httpapi.Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		body, err := readBody(r)
		if err != nil {
			return err
		}
		if !isEmpty(body) {
			return httpapi.Invalid("this route takes no body, so nothing was rotated: to change settings, use POST /swarm/update")
		}
		return next(w, r)
	}
}
