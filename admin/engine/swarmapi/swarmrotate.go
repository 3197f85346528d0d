package swarmapi

import (
	"context"
	"reflect"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/swarmstate"
	"skep/pki/seal"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

// RotateToken replaces the join token of a role, and returns both tokens.
func (a *ClusterAPI) RotateToken(ctx context.Context, role swarm.NodeRole) (swarm.JoinTokens, error) {
	c, err := a.editCluster(ctx, func(_ *store.Snapshot, c *object.Cluster) error {
		return rotateTokens(c, role == swarm.NodeRoleWorker, role == swarm.NodeRoleManager)
	})
	if err != nil {
		return swarm.JoinTokens{}, err
	}
	return c.JoinTokens, nil
}

// RotateUnlockKey replaces the unlock key, and returns the new one.
func (a *ClusterAPI) RotateUnlockKey(ctx context.Context) (seal.Secret, error) {
	c, err := a.editCluster(ctx, func(s *store.Snapshot, c *object.Cluster) error {
		if !c.Spec.EncryptionConfig.AutoLockManagers {
			return ErrNoAutolock()
		}
		setUnlockKey(c, s.Index, true)
		return nil
	})
	if err != nil {
		return nil, err
	}
	a.awaitLock(ctx, c.UnlockKey)
	return c.UnlockKey, nil
}

// RotateCA requests a new root certificate, which the leader then rolls out. It returns the swarm with that request.
func (a *ClusterAPI) RotateCA(ctx context.Context) (*object.Cluster, error) {
	return a.editCluster(ctx, func(_ *store.Snapshot, c *object.Cluster) error {
		config := c.Spec.CAConfig
		config.ForceRotate++
		if err := a.changeCA(ctx, c, &config); err != nil {
			return err
		}
		c.Spec.CAConfig = config
		return nil
	})
}

// editCluster calls edit with a copy of the swarm's object, and stores and returns the result. If another change comes
// first, it calls edit again on the newer object, so that neither change is lost.
func (a *ClusterAPI) editCluster(ctx context.Context, edit func(*store.Snapshot, *object.Cluster) error) (c *object.Cluster, err error) {
	err = a.State.Change(ctx, func(s *store.Snapshot, tx *store.Tx) error {
		if s.Cluster() == nil {
			return errkind.Errorf(errdefs.ErrUnavailable, "the swarm is being set up")
		}
		c = swarmstate.Clone(s.Cluster())
		if err := edit(s, c); err != nil {
			return err
		}
		if !reflect.DeepEqual(s.Cluster(), c) {
			tx.Update(c)
		}
		return nil
	})
	return c, err
}
