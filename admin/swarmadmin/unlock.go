package swarmadmin

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/pki/identity"
	"skep/pki/seal"
)

// TryKey unlocks the node, or only checks the key if the node is already unlocked. It does not wait for a quorum: the
// caller may be about to unlock the other managers.
type TryKey func(ctx context.Context, key seal.Secret) (wasLocked bool, err error)

func unlock(try TryKey) httpapi.Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		key, err := readKey(r)
		if err != nil {
			return err
		}
		wasLocked, err := try(r.Context(), key)
		if err != nil {
			return err
		}
		return httpapi.WriteJSON(w, http.StatusOK, api.SwarmUnlocked{WasLocked: wasLocked})
	}
}

// checkKey is the [TryKey] of an unlocked node.
func (h handlers) checkKey(_ context.Context, key seal.Secret) (wasLocked bool, err error) {
	return false, h.cluster.CheckUnlockKey(key)
}

// autolock turns autolock on with the caller's key, which the caller can therefore save before any manager needs it.
func (h handlers) autolock(w http.ResponseWriter, r *http.Request) error {
	key, err := readKey(r)
	if err != nil {
		return err
	}
	if err := h.cluster.LockWith(r.Context(), key); err != nil {
		return err
	}
	return h.state(w, r)
}

// readKey ignores the content type, because curl labels every body as a form without encoding it as one.
func readKey(r *http.Request) (seal.Secret, error) {
	body, err := readBody(r)
	if err != nil {
		return nil, err
	}
	return parseKey(body)
}

func parseKey(body []byte) (seal.Secret, error) {
	key, err := identity.ParseUnlockKey(api.UnlockKeyIn(body))
	if err != nil { // the message must not quote the body, which may be nearly the key
		return nil, httpapi.Invalid(`the body is not an unlock key: send SWMKEY-1-... or {"UnlockKey": "SWMKEY-1-..."}, for example with curl --data-binary @FILE`)
	}
	return key, nil
}

// readBody reads the body of a POST. It refuses a query: other routes take ?node=, and to ignore that would report
// success for the wrong node.
func readBody(r *http.Request) ([]byte, error) {
	if r.URL.RawQuery != "" {
		return nil, httpapi.Invalid("this route takes no query parameters, so nothing was done")
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, api.MaxKeyFile+1))
	if err != nil {
		return nil, fmt.Errorf("read request body: %w", err)
	}
	if len(body) > api.MaxKeyFile {
		return nil, httpapi.Invalid("request body larger than %d bytes", api.MaxKeyFile)
	}
	return body, nil
}
