package swarmapi

import (
	"bytes"
	"context"
	"crypto/subtle"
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

// unlockKey replies with an empty key if autolock is off.
func (a *ClusterAPI) unlockKey(w http.ResponseWriter, r *http.Request) error {
	key, err := a.FetchUnlockKey(r)
	if err != nil {
		return err
	}
	var answer swarm.UnlockKeyResponse
	if len(key) > 0 {
		answer.UnlockKey = identity.FormatUnlockKey(key)
	}
	return httpapi.WriteJSON(w, http.StatusOK, answer)
}

// FetchUnlockKey returns the key for the response to r, or nil if autolock is off. It returns an existing key also
// without a leader: the other managers may be waiting for just that key.
func (a *ClusterAPI) FetchUnlockKey(r *http.Request) (seal.Secret, error) {
	ctx := r.Context()
	s, err := a.State.Read(ctx)
	if err != nil {
		// A manager that has had no leader since it started cannot read the state, but has the key that unlocked it.
		if key := a.ownKey(); len(key) > 0 {
			return key, nil
		}
		return nil, err
	}
	c := s.Cluster()
	if c == nil {
		return nil, nil
	}
	if r.Method == http.MethodHead { // the caller does not get the key
		return c.UnlockKey, nil
	}
	if swarmstate.AwaitsUnlockKey(c) {
		if c, err = a.makeUnlockKey(ctx); err != nil {
			return nil, err
		}
	}
	if len(c.UnlockKey) > 0 {
		a.awaitLock(ctx, c.UnlockKey)
		a.noteFetched(ctx, s)
	}
	return c.UnlockKey, nil
}

// makeUnlockKey gives the swarm its first key, unless another request has done so meanwhile.
func (a *ClusterAPI) makeUnlockKey(ctx context.Context) (*object.Cluster, error) {
	return a.editCluster(ctx, func(s *store.Snapshot, c *object.Cluster) error {
		setUnlockKey(c, s.Index, swarmstate.AwaitsUnlockKey(c))
		return nil
	})
}

// LockWith turns autolock on with a key that the caller has made. It never replaces an existing key.
func (a *ClusterAPI) LockWith(ctx context.Context, key seal.Secret) error {
	_, err := a.editCluster(ctx, func(s *store.Snapshot, c *object.Cluster) error {
		if len(c.UnlockKey) == 0 {
			c.Spec.EncryptionConfig.AutoLockManagers = true
			setUnlockKey(c, s.Index, true)
			c.UnlockKey = key
		}
		if subtle.ConstantTimeCompare(key, c.UnlockKey) == 0 {
			return errkind.Errorf(errdefs.ErrConflict, "the swarm already has another unlock key: 'skep swarm unlock-key' prints it")
		}
		return nil
	})
	if err == nil {
		a.awaitLock(ctx, key)
	}
	return err
}

// awaitLock waits until this node has locked with key, which a script that restarts it next relies on. After a few
// seconds the caller gets the key anyway, since the swarm has it by now.
func (a *ClusterAPI) awaitLock(ctx context.Context, key seal.Secret) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for a.OwnKey != nil && !bytes.Equal(a.OwnKey(), key) {
		if pace.Pause(ctx, 10*time.Millisecond) != nil {
			return
		}
	}
}

func (a *ClusterAPI) ownKey() seal.Secret {
	if a.OwnKey == nil {
		return nil
	}
	return a.OwnKey()
}

// CheckUnlockKey returns an error unless key is this node's or the swarm's. The two differ for a moment after a
// rotation. It needs no quorum.
func (a *ClusterAPI) CheckUnlockKey(key seal.Secret) error {
	ofNode := a.ownKey()
	var ofSwarm seal.Secret
	if s, err := a.Swarm.Replica(); err == nil && s.Cluster() != nil {
		ofSwarm = s.Cluster().UnlockKey
	}
	switch {
	case len(ofNode) == 0 && len(ofSwarm) == 0:
		return errkind.Errorf(errdefs.ErrConflict, "this node has no unlock key: only the managers of a swarm with autolock have one")
	case subtle.ConstantTimeCompare(key, ofNode) == 1, subtle.ConstantTimeCompare(key, ofSwarm) == 1:
		return nil
	}
	return errkind.Errorf(errdefs.ErrUnauthenticated, "invalid key provided: this node is already unlocked, and has a different key. Keep yours until the swarm has a leader, because this node may have missed a rotation. Then run 'skep swarm unlock-key'")
}

// ErrNoAutolock returns the refusal of a request that needs an unlock key.
func ErrNoAutolock() error {
	return errkind.Errorf(errdefs.ErrConflict, "the swarm has no unlock key because autolock is off: turn it on with 'skep swarm update --autolock'")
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
