package swarmadmin

import (
	"io"
	"mime"
	"net/http"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmapi"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store"
	"skep/store/errkind"
)

func (h handlers) token(role swarm.NodeRole) httpapi.Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		c, err := h.cluster.Current(r.Context())
		if err != nil {
			return err
		}
		return writeToken(w, r, c.JoinTokens, role)
	}
}

func (h handlers) unlockKey(w http.ResponseWriter, r *http.Request) error {
	return h.cluster.SendUnlockKey(w, r, httpapi.Flag(r, "preview"), withAutolock(func(s *store.Snapshot) error { return writeKey(w, r, s.Cluster().UnlockKey) }))
}

// withAutolock refuses to write an empty key, which a script would save over its own.
func withAutolock(write func(*store.Snapshot) error) func(*store.Snapshot) error {
	return func(s *store.Snapshot) error {
		if len(s.Cluster().UnlockKey) == 0 {
			return swarmapi.ErrNoAutolock()
		}
		return write(s)
	}
}

// localKey responds with the key of this manager's own disk, for a recovery without a quorum.
func (h handlers) localKey(w http.ResponseWriter, r *http.Request) error {
	key := h.cluster.DiskKey()
	if len(key) == 0 {
		return errkind.Errorf(errdefs.ErrConflict, "this node starts without an unlock key")
	}
	return writeKey(w, r, key)
}

func writeToken(w http.ResponseWriter, r *http.Request, tokens swarm.JoinTokens, role swarm.NodeRole) error {
	token := tokens.Worker
	if role == swarm.NodeRoleManager {
		token = tokens.Manager
	}
	return writeSecret(w, r, token, api.JoinToken{Token: token})
}

func writeKey(w http.ResponseWriter, r *http.Request, key seal.Secret) error {
	text := identity.FormatUnlockKey(key)
	return writeSecret(w, r, text, swarm.UnlockKeyResponse{UnlockKey: text})
}

func writeSecret(w http.ResponseWriter, r *http.Request, asText string, asJSON any) error {
	if prefersText := quality(r, "text/plain") > quality(r, "application/json"); !prefersText {
		return httpapi.WriteJSON(w, http.StatusOK, asJSON)
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Content-Length", strconv.Itoa(len(asText)+1))
	_, err := io.WriteString(w, asText+"\n")
	return err
}

// quality returns the weight of a media type in the Accept header, or 0 if the header does not name it.
func quality(r *http.Request, mediaType string) float64 {
	for entry := range strings.SplitSeq(strings.Join(r.Header.Values("Accept"), ","), ",") {
		if name, params, _ := mime.ParseMediaType(entry); name == mediaType {
			if q, err := strconv.ParseFloat(params["q"], 64); err == nil {
				return q
			}
			return 1
		}
	}
	return 0
}
