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
	key, err := h.cluster.FetchUnlockKey(r)
	if err != nil {
		return err
	}
	if len(key) == 0 { // a script would save an empty response as its key
		return swarmapi.ErrNoAutolock()
	}
	// A script saves the response over its copy of the key, which may be newer than that of a manager that was down. Until
	// such a manager has had a leader, it knows only the key that unlocked it.
	if _, err := h.cluster.Swarm.Replica(); err != nil {
		return errkind.Errorf(errdefs.ErrUnavailable, "this manager has had no leader since it started, and may have missed a key rotation: "+
			"keep your saved key, and try again. 'skep swarm unlock-key' and GET /swarm/unlockkey show this manager's key even when there is no leader")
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
