package volumes

import (
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

// adopted returns the volumes that an assigned task mounts although it was not given them. They
// were local volumes when it was assigned.
func adopted(s *store.Snapshot, t *object.Task) (out []*object.Volume) {
	if s.Volumes.Len() == 0 || object.Rank(t.Status.State) < object.Rank(swarm.TaskStateAssigned) {
		return nil
	}
	for _, use := range UsesOf(s, t) {
		if use.Volume != nil && !Mounts(t, use.Volume.ID) {
			out = append(out, use.Volume)
		}
	}
	return out
}

// MustStop reports whether a task is [Outdated], or would be if it had been assigned after the
// adoption of its volumes.
func MustStop(s *store.Snapshot, t *object.Task) bool {
	return Outdated(s, t) || slices.ContainsFunc(adopted(s, t), func(v *object.Volume) bool {
		// The task was given no epoch. It mounts the directory that was adopted, which had epoch 1.
		superseded := v.Epoch > 1
		elsewhere := v.Home != "" && v.Home != t.NodeID
		return Halted(v) || superseded || elsewhere
	})
}

// AtHome reports whether a task is on the home of a volume that it mounts.
func AtHome(s *store.Snapshot, t *object.Task) bool {
	return len(t.Volumes) > 0 || slices.ContainsFunc(adopted(s, t), func(v *object.Volume) bool { return v.Home == t.NodeID })
}
