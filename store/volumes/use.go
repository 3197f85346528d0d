package volumes

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// Named returns the record of a name, or nil.
func Named(s *store.Snapshot, name string) *object.Volume {
	for v := range s.Volumes.By(store.ByName, name) {
		if v.Name == name {
			return v
		}
	}
	return nil
}

// OfDriver reports whether a mount asks for a swarm volume by its driver.
func OfDriver(m *mount.Mount) bool {
	o := m.VolumeOptions
	namesDriver := o != nil && o.DriverConfig != nil && o.DriverConfig.Name == object.VolumeDriver
	return m.Type == mount.TypeVolume && namesDriver
}

// Use is a mount of a swarm volume by the tasks of one slot.
type Use struct {
	// Name is the mount's source, with its template expanded.
	Name  string
	Mount *mount.Mount
	// Volume is nil if the mount names the driver and there is no record.
	Volume *object.Volume
}

// UsesOf returns the swarm volumes that a task mounts.
func UsesOf(s *store.Snapshot, t *object.Task) []Use {
	rev := s.Revision(t.ServiceID, t.SpecVersion)
	if rev == nil {
		return nil
	}
	return uses(s, rev, t)
}

// UsesIn returns the swarm volumes that the next task in a slot of a service would mount.
func UsesIn(s *store.Snapshot, svc *object.Service, slot int) []Use {
	t := &object.Task{ServiceID: svc.ID, Slot: slot}
	if object.IsJob(svc.Spec.Mode) {
		t.JobIteration = &swarm.Version{}
	}
	return uses(s, &object.Revision{Service: svc.Spec.Annotations, Spec: svc.Spec.TaskTemplate}, t)
}

func uses(s *store.Snapshot, rev *object.Revision, t *object.Task) (out []Use) {
	if rev.Spec.ContainerSpec == nil {
		return nil
	}
	mounts := rev.Spec.ContainerSpec.Mounts
	if !t.IsPreDeploy() { // it runs next to the service's task
		mounts = AllMounts(s, rev.Service.Name, &rev.Spec)
	}
	for i := range mounts {
		m := &mounts[i]
		surelyLocal := s.Volumes.Len() == 0 && !OfDriver(m) // which saves the expansion of its name
		if m.Type != mount.TypeVolume || surelyLocal {
			continue
		}
		name, err := object.NewScope(t, rev, object.NodeInfo{}).ExpandFields(m.Source)
		if err != nil {
			name = m.Source
		}
		if v := Named(s, name); v != nil || OfDriver(m) {
			out = append(out, Use{Name: name, Mount: m, Volume: v})
		}
	}
	return out
}

// Mounts reports whether a task was assigned with a volume.
func Mounts(t *object.Task, id string) bool {
	return slices.ContainsFunc(t.Volumes, func(tv object.TaskVolume) bool { return tv.ID == id })
}

// Halted reports whether the tasks of a volume have to stop, and no others may start.
func Halted(v *object.Volume) bool {
	inLastSync := v.Move != nil && (v.Move.Phase == object.MoveStopping || v.Move.Phase == object.MoveSent)
	return v.Removing || v.Rival != "" || inLastSync
}

// Outdated reports whether an assigned task has to stop because of its volumes: one is halted, or
// has another epoch than the task was given. A task that has not started also stops if a volume
// has turned out to be unusable, so that the scheduler says what its successor waits for.
func Outdated(s *store.Snapshot, t *object.Task) bool {
	return slices.ContainsFunc(t.Volumes, func(tv object.TaskVolume) bool {
		v, ok := s.Volumes.Get(tv.ID)
		if !ok {
			return false
		}
		superseded := v.Epoch != tv.Epoch || v.Home != t.NodeID
		waitsInVain := v.Error != "" && object.Rank(t.Status.State) < object.Rank(swarm.TaskStateStarting)
		return Halted(v) || superseded || waitsInVain
	})
}

// Mountable reports whether a task may be assigned with a volume now. Without a home, the
// assignment gives it one: see [Settle].
func Mountable(v *object.Volume) bool {
	if v.Home == "" {
		isIdle := !v.Removing && v.Move == nil
		return isIdle && v.Error == "" && !AwaitsClone(v)
	}
	// Data from anywhere else must first have become the home.
	hasDirectory := v.Origin == "" || v.Origin == object.OriginNew && !Anew(v)
	return !Halted(v) && v.Error == "" && hasDirectory
}

// AwaitsClone reports whether a volume is to get the data of another stack, and does not have it yet. It must not start
// empty, even if the copying has failed or was cancelled.
func AwaitsClone(v *object.Volume) bool { return v.CloneOf != nil && v.Home == "" }

// WhyNotCloned says what a volume needs if it [AwaitsClone], and nothing is being copied.
func WhyNotCloned(v *object.Volume) string {
	return fmt.Sprintf("volume %s has not got the data of %s (%s): run 'skep stack deploy --from' again", v.Name, v.CloneOf.Volume, cmp.Or(v.MoveError, "the copying has stopped"))
}

// Unfilled reports whether a volume waits for a client to give it its first files.
func Unfilled(v *object.Volume) bool { return v.Labels[labelspec.Fill] != "" }

// ForTask returns a mountable volume with a home as it is written into a task.
func ForTask(v *object.Volume) object.TaskVolume {
	return object.TaskVolume{Name: v.Name, ID: v.ID, Epoch: v.Epoch, New: v.Origin == object.OriginNew, Shared: OptionsOf(v).Shared}
}

// NodeName returns the name of a node as users know it.
func NodeName(s *store.Snapshot, id string) string {
	if n, ok := s.Nodes.Get(id); ok {
		return cmp.Or(n.Description.Hostname, id)
	}
	return id
}

// Up reports whether a node is in the swarm and has a session.
func Up(s *store.Snapshot, id string) bool {
	n, ok := s.Nodes.Get(id)
	return ok && n.Status.State == swarm.NodeStateReady
}
