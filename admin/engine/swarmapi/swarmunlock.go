package swarmapi

import (
	"crypto/subtle"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/httpapi"
	"skep/pki/seal"
	"skep/store/errkind"
	"skep/store/unlockkey"
)

// DiskKey returns the unlock key that opens this node, or nil. It needs no quorum, and may not be the swarm's key.
func (a *ClusterAPI) DiskKey() seal.Secret {
	if a.OwnKey == nil {
		return nil
	}
	return a.OwnKey()
}

// CheckUnlockKey returns an error unless this node would start with key. The swarm's key differs from the node's during a
// rotation. It needs no quorum.
func (a *ClusterAPI) CheckUnlockKey(key seal.Secret) error {
	ofNode := a.DiskKey()
	var ofSwarm seal.Secret
	isPending := false
	if s, err := a.Swarm.Replica(); err == nil && s.Cluster() != nil {
		ofSwarm, isPending = s.Cluster().UnlockKey, unlockkey.Pending(s.Cluster())
	}
	isOwn, isSwarms := subtle.ConstantTimeCompare(key, ofNode) == 1, subtle.ConstantTimeCompare(key, ofSwarm) == 1
	switch {
	case len(ofNode) == 0 && len(ofSwarm) == 0:
		return errkind.Errorf(errdefs.ErrConflict, "this node has no unlock key: only the managers of a swarm with autolock have one")
	case isOwn, isSwarms && (isPending || len(ofNode) == 0):
		return nil
	case isSwarms:
		return errkind.Errorf(errdefs.ErrUnavailable, "this is the swarm's unlock key, but this manager has not stored it yet, and still needs the previous one at its next start: check 'skep status'")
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
