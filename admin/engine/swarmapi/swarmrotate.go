package swarmapi

import (
	"context"
	"reflect"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/swarmstate"
	"skep/store"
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
			return errBeingSetUp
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
