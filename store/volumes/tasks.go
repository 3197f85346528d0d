package volumes

import (
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/labelspec"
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
		hasOtherVolume := v.Home != "" && v.Labels[labelspec.Anonymous] != "" && !isNamedIn(s, t, v)
		return Halted(v) || superseded || elsewhere || hasOtherVolume
	})
}

// isNamedIn reports whether the spec of a task mounts v by its name, and not as an anonymous volume.
func isNamedIn(s *store.Snapshot, t *object.Task, v *object.Volume) bool {
	rev := s.Revision(t.ServiceID, t.SpecVersion)
	added := AnonymousMounts(s, rev.Service.Name, &rev.Spec)
	return !slices.ContainsFunc(added, func(m mount.Mount) bool { return m.Source == v.Name })
}

// AtHome reports whether a task is on the home of a volume that it mounts.
func AtHome(s *store.Snapshot, t *object.Task) bool {
	return len(t.Volumes) > 0 || slices.ContainsFunc(adopted(s, t), func(v *object.Volume) bool { return v.Home == t.NodeID })
}

// BlocksFill reports whether a task writes to a folder of its node, while its service has a volume in that
// folder's place that waits for its files. They are copied only after the last such task has ended. So the
// task cannot stay until its successor runs, or until the update reaches its slot.
func BlocksFill(s *store.Snapshot, svc *object.Service, t *object.Task) bool {
	rev := s.Revision(t.ServiceID, t.SpecVersion)
	if rev == nil || rev.Spec.ContainerSpec == nil {
		return false
	}
	return slices.ContainsFunc(rev.Spec.ContainerSpec.Mounts, func(was mount.Mount) bool {
		if was.Type != mount.TypeBind || was.ReadOnly {
			return false
		}
		return slices.ContainsFunc(mountsOf(svc), func(now mount.Mount) bool {
			v := Named(s, now.Source)
			mountsSwarmVolume := now.Type == mount.TypeVolume && v != nil
			if !mountsSwarmVolume || !Unfilled(v) {
				return false
			}
			node, dir, _ := strings.Cut(v.Labels[labelspec.From], ":")
			inFolder := node != "" && node == t.NodeID && strings.HasPrefix(path.Clean(was.Source)+"/", dir+"/")
			return inFolder && !slices.ContainsFunc(rev.Spec.ContainerSpec.Mounts, func(m mount.Mount) bool { return m.Source == v.Name })
		})
	})
}

// Fenced reports whether a task is known to have stopped, although its node cannot be asked: it ran on the former
// home, with the volume as it was before the failover (an earlier epoch), so it ended with that home's lease.
func Fenced(v *object.Volume, t *object.Task) bool {
	hadLease := v.FailedOver != nil && v.FailedOver.Fenced != 0
	return hadLease && v.FailedOver.From == t.NodeID &&
		slices.ContainsFunc(t.Volumes, func(tv object.TaskVolume) bool { return tv.ID == v.ID && tv.Epoch < v.FailedOver.Epoch })
}
