package swarmapi

import (
	"bytes"
	"context"
	"crypto/subtle"
	"net/http"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmstate"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
	"skep/store/unlockkey"
)

// A swarm whose only unlock key nobody has is lost at the next power cut. So a key that the swarm creates replaces the
// previous one in three steps: the managers accept both, a response delivers the new one, and the managers drop the
// previous one. Package unlockkey has the rules.

// followTimeout limits the wait for running managers to follow a change of the key.
const followTimeout = 5 * time.Second

// getUnlockKey replies with an empty key if autolock is off.
func (a *ClusterAPI) getUnlockKey(w http.ResponseWriter, r *http.Request) error {
	return a.SendUnlockKey(w, r, false, func(s *store.Snapshot) error {
		var answer swarm.UnlockKeyResponse
		if key := s.Cluster().UnlockKey; len(key) > 0 {
			answer.UnlockKey = identity.FormatUnlockKey(key)
		}
		return httpapi.WriteJSON(w, http.StatusOK, answer)
	})
}

// SendUnlockKey calls write to respond with the unlock key of a current state. Once that response has been delivered,
// the previous key stops working, unless it is only a preview.
func (a *ClusterAPI) SendUnlockKey(w http.ResponseWriter, r *http.Request, isPreview bool, write func(*store.Snapshot) error) error {
	receivesKey := r.Method != http.MethodHead && !isPreview
	var c *object.Cluster
	err := a.State.Change(r.Context(), func(s *store.Snapshot, tx *store.Tx) error {
		if s.Cluster() == nil {
			return errBeingSetUp
		}
		c = swarmstate.Clone(s.Cluster())
		if receivesKey && swarmstate.AwaitsUnlockKey(c) {
			unlockkey.Create(c)
		}
		// Even without a change this is a write. A rotation that has timed out then either comes first, or fails.
		tx.Update(c)
		return nil
	})
	if err != nil {
		return asFailedRead(err)
	}
	s, err := a.awaitManagers(r.Context(), c.UnlockKey)
	switch {
	case err != nil:
		return err
	case !receivesKey || !unlockkey.Pending(s.Cluster()):
		return write(s)
	}
	return a.deliver(w, r, s, write)
}

// deliver responds with the pending key of s, and then makes it the only one.
func (a *ClusterAPI) deliver(w http.ResponseWriter, r *http.Request, s *store.Snapshot, write func(*store.Snapshot) error) error {
	// A script that has the key may restart the node at once, and expects it to be locked then.
	if a.HoldStop != nil {
		defer a.HoldStop()()
	}
	if err := admin.Deliver(w, r, func() error { return write(s) }); err != nil {
		return err
	}
	ctx, key := context.WithoutCancel(r.Context()), s.Cluster().UnlockKey
	// If this fails, both keys stay valid, and status says so.
	err := a.State.Change(ctx, func(_ *store.Snapshot, tx *store.Tx) error {
		unlockkey.Confirm(tx, key)
		return nil
	})
	if err == nil {
		_, _ = a.awaitManagers(ctx, key) // status names the managers that lag
	}
	return err
}

// awaitManagers waits a few seconds for the running managers to accept key, which a script that restarts them next
// relies on. It fails unless key then opens a majority, because the caller may keep no other. key is nil if autolock is off.
func (a *ClusterAPI) awaitManagers(ctx context.Context, key seal.Secret) (*store.Snapshot, error) {
	isReplaced := func(s *store.Snapshot) bool { return !bytes.Equal(s.Cluster().UnlockKey, key) }
	isRunning := func(n *object.Node) bool { return n.Status.State != swarm.NodeStateDown && !n.Away() }
	s, err := a.State.Await(ctx, followTimeout, func(s *store.Snapshot) bool {
		return isReplaced(s) || !slices.ContainsFunc(unlockkey.Lagging(s), isRunning)
	})
	if err != nil {
		return nil, err
	}
	if isReplaced(s) {
		return nil, errkind.Errorf(errdefs.ErrConflict, "another request has changed the unlock key meanwhile: 'skep swarm unlock-key' prints the current one")
	}
	if need := unlockkey.NeedOldKey(s); !unlockkey.OpensMajority(s) {
		return nil, errkind.Errorf(errdefs.ErrUnavailable, "%d managers have not stored the change of the unlock key yet: keep the previous key, check 'skep status', and try again", len(need))
	}
	return s, nil
}

// awaitConfirmation lets a rotation that has just been delivered finish. The next one would otherwise keep its key.
func (a *ClusterAPI) awaitConfirmation(ctx context.Context) {
	if p, err := a.Swarm.Store(ctx); err == nil { // the caller's next step reports an error
		unlockkey.AwaitConfirmation(ctx, p)
	}
}

// BeginKeyRotation creates a new unlock key, for [ClusterAPI.SendUnlockKey].
func (a *ClusterAPI) BeginKeyRotation(ctx context.Context) error {
	a.awaitConfirmation(ctx)
	_, err := a.editCluster(ctx, func(_ *store.Snapshot, c *object.Cluster) error {
		if !c.Spec.EncryptionConfig.AutoLockManagers {
			return ErrNoAutolock()
		}
		unlockkey.Create(c)
		return nil
	})
	return err
}

// RotateTo replaces the unlock key with one that the caller has saved. It can be repeated.
func (a *ClusterAPI) RotateTo(ctx context.Context, key seal.Secret) (*store.Snapshot, error) {
	return a.setUnlockKey(ctx, key, func(c *object.Cluster) error {
		if !c.Spec.EncryptionConfig.AutoLockManagers {
			return ErrNoAutolock()
		}
		return nil
	})
}

// LockWith turns autolock on with a key that the caller has saved. It never replaces a key that is in effect.
func (a *ClusterAPI) LockWith(ctx context.Context, key seal.Secret) error {
	_, err := a.setUnlockKey(ctx, key, func(c *object.Cluster) error {
		isFirstKey := len(c.UnlockKey) == 0 || unlockkey.Pending(c) && len(a.DiskKey()) == 0
		if !isFirstKey && subtle.ConstantTimeCompare(key, c.UnlockKey) == 0 {
			return errkind.Errorf(errdefs.ErrConflict, "the swarm already has another unlock key: 'skep swarm unlock-key' prints it")
		}
		return nil
	})
	return err
}

func (a *ClusterAPI) setUnlockKey(ctx context.Context, key seal.Secret, check func(*object.Cluster) error) (*store.Snapshot, error) {
	_, err := a.editCluster(ctx, func(s *store.Snapshot, c *object.Cluster) error {
		if err := check(c); err != nil {
			return err
		}
		c.Spec.EncryptionConfig.AutoLockManagers = true
		unlockkey.Set(c, key, s.Index)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return a.awaitManagers(ctx, key)
}
