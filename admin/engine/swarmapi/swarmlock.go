package swarmapi

import (
	"context"
	"net/http"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmstate"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
	"skep/store/pace"
)

// A manager that locked with a key that nobody has would lose the swarm at its next start. Turning autolock on therefore
// makes no key: the first request for it does, which Docker's client sends at once.

// setUnlockKey makes the swarm's unlock key match its spec: none if autolock is off, and a new one if renew is set.
// Managers act on a change of KEKVersion.
func setUnlockKey(c *object.Cluster, index uint64, renew bool) {
	switch locks := c.Spec.EncryptionConfig.AutoLockManagers; {
	case locks && renew:
		c.UnlockKey = seal.NewSecret()
	case !locks && len(c.UnlockKey) > 0:
		c.UnlockKey = nil
	default:
		return
	}
	c.KEKVersion = max(index, c.KEKVersion+1)
}

// unlockKey replies with an empty key if autolock is off. It shows an existing key also without a leader: the other
// managers may be waiting for just that key.
func (a *ClusterAPI) unlockKey(w http.ResponseWriter, r *http.Request) error {
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	c := s.Cluster()
	if swarmstate.AwaitsUnlockKey(c) && r.Method != http.MethodHead {
		if c, err = a.makeUnlockKey(r.Context()); err != nil {
			return err
		}
	}
	var answer swarm.UnlockKeyResponse
	if c != nil && len(c.UnlockKey) > 0 {
		answer.UnlockKey = identity.FormatUnlockKey(c.UnlockKey)
		a.awaitLock(r.Context())
	}
	return httpapi.WriteJSON(w, http.StatusOK, answer)
}

// makeUnlockKey gives the swarm its first key, unless another request has done so meanwhile.
func (a *ClusterAPI) makeUnlockKey(ctx context.Context) (c *object.Cluster, err error) {
	err = a.State.Change(ctx, func(s *store.Snapshot, tx *store.Tx) error {
		if c = s.Cluster(); swarmstate.AwaitsUnlockKey(c) {
			c = swarmstate.Clone(c)
			setUnlockKey(c, s.Index, true)
			tx.Update(c)
		}
		return nil
	})
	return c, err
}

// awaitLock waits until this node has locked, which a script that restarts it next relies on. After a few seconds the
// caller gets the key anyway, since the swarm has it by now.
func (a *ClusterAPI) awaitLock(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for a.Locks != nil && !a.Locks() {
		if pace.Pause(ctx, 10*time.Millisecond) != nil {
			return
		}
	}
}

// unlockSwarm refuses: a locked node has another API, engine.Locked.
func (a *ClusterAPI) unlockSwarm(_ http.ResponseWriter, r *http.Request) error {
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
