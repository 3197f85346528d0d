package volumeapi

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"skep/store"
	"skep/store/errkind"
	"skep/store/homes"
	"skep/store/object"
	"skep/store/volumes"
)

// removeTimeout is how long removing a volume waits for the nodes to delete its data.
const removeTimeout = 15 * time.Second

func (m Merged) remove(ctx context.Context, id string) error {
	err := m.State.Change(ctx, func(s *store.Snapshot, tx *store.Tx) error {
		v, ok := s.Volumes.Get(id)
		if !ok || v.Removing {
			return nil
		}
		if users := userNames(volumes.NewUsage(s).Users(v)); len(users) > 0 {
			return conflict("remove %s: volume is in use by service %s", v.Name, strings.Join(users, ", "))
		}
		if user, ok := volumes.PausedUser(s, v); ok {
			return conflict("remove %s: volume is in use by service %s.%d, which is scaled to 0: remove the service, or scale it up to the number of replicas that you want to keep",
				v.Name, user.Service.Spec.Name, user.Slot)
		}
		markTargets(tx, v)
		isOnNoNode := v.Home == "" && v.Move == nil && len(v.Copies) == 0
		if isOnNoNode {
			tx.Delete(v)
			return nil
		}
		v = object.Copy(v)
		v.Removing, v.Error = true, ""
		tx.Update(v)
		return nil
	})
	if err != nil {
		return err
	}
	return m.awaitRemoval(ctx, id)
}

func (m Merged) awaitRemoval(ctx context.Context, id string) error {
	s, err := m.State.Await(ctx, removeTimeout, func(s *store.Snapshot) bool {
		v, ok := s.Volumes.Get(id)
		return !ok || v.Error != ""
	})
	if err != nil {
		return err
	}
	v, ok := s.Volumes.Get(id)
	switch {
	case !ok:
		return nil
	case v.Error != "":
		return conflict("volume %s is not removed yet, and the swarm keeps trying: %s", v.Name, v.Error)
	}
	return conflict("volume %s is not removed yet: it will be removed once %s has deleted its data", v.Name, volumes.NodeName(s, v.Home))
}

// CheckNodeRemoval refuses to remove a node with data that services need, in swarm volumes or in local ones.
func CheckNodeRemoval(s *store.Snapshot, n *object.Node) error {
	return errors.Join(checkSwarmVolumesOn(s, n), homes.CheckDeparture(volumes.NodeName(s, n.ID), homes.OnlyOn(s, n.ID)))
}

// checkSwarmVolumesOn refuses to remove a node that is the home of volumes, or has the last copy of some.
func checkSwarmVolumesOn(s *store.Snapshot, n *object.Node) error {
	node := volumes.NodeName(s, n.ID)
	if names := volumes.HomedOn(s, n.ID); len(names) > 0 {
		return errkind.Errorf(errdefs.ErrFailedPrecondition,
			"node %s is the home node of these volumes: %s. Move them with 'skep volume move'. "+
				"If the node is lost, use 'skep volume promote' or 'skep volume restore'. With --force, the node is removed and its data is lost",
			node, strings.Join(names, ", "))
	}
	names := volumes.LastCopiesOn(s, n.ID)
	lacksHome := func(name string) bool {
		v := volumes.Named(s, name)
		return volumes.Lost(s, v) || v.Origin != ""
	}
	switch {
	case len(names) == 0:
		return nil
	case slices.ContainsFunc(names, lacksHome):
		return errkind.Errorf(errdefs.ErrFailedPrecondition,
			"node %s has the last good copy of these volumes: %s. Bring this node or their home nodes back online, and see 'skep status'. "+
				"With --force, the node is removed and those copies are lost",
			node, strings.Join(names, ", "))
	}
	// The volumes work, but with older data than this copy, as after a restore.
	return errkind.Errorf(errdefs.ErrFailedPrecondition,
		"node %s has copies that may contain writes which are missing from these volumes: %s. "+
			"If that machine is lost, or you do not need those writes, use --force",
		node, strings.Join(names, ", "))
}
