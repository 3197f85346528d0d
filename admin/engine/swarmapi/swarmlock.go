package swarmapi

import (
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/httpapi"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store/errkind"
	"skep/store/object"
)

// setUnlockKey makes the swarm's unlock key match its spec: a new key when
// autolock is turned on or the key is rotated, none when it is turned off.
// Managers act on a change of KEKVersion.
func setUnlockKey(c *object.Cluster, index uint64, rotate bool) {
	locks := c.Spec.EncryptionConfig.AutoLockManagers
	has := len(c.UnlockKey) > 0
	switch {
	case locks && (!has || rotate):
		c.UnlockKey = seal.NewSecret()
	case !locks && has:
		c.UnlockKey = nil
	default:
		return
	}
	c.KEKVersion = max(index, c.KEKVersion+1)
}

// unlockKey replies with an empty key if autolock is off.
func (a *API) unlockKey(w http.ResponseWriter, r *http.Request) error {
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	var answer swarm.UnlockKeyResponse
	if c := s.Cluster(); c != nil && len(c.UnlockKey) > 0 {
		answer.UnlockKey = identity.FormatUnlockKey(c.UnlockKey)
	}
	return httpapi.WriteJSON(w, http.StatusOK, answer)
}

// unlockSwarm refuses: a locked node has another API, engine.Locked.
func (a *API) unlockSwarm(_ http.ResponseWriter, r *http.Request) error {
	if _, err := httpapi.Decode[swarm.UnlockRequest](r); err != nil {
		return err
	}
	if _, err := a.Swarm.Store(r.Context()); err != nil {
		return err
	}
	return ErrNotLocked()
}

// ErrNotLocked returns the refusal to unlock a swarm that is not locked.
func ErrNotLocked() error { return errkind.Errorf(errdefs.ErrConflict, "swarm is not locked") }
