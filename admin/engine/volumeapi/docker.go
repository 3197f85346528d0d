package volumeapi

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/volume"

	"skep/admin/engine/hostapi"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
	"skep/store/volumes"
)

// Merged are the volumes of Docker's routes: the node's own, and on a manager those of the swarm.
// If the node has a local volume with the name of one of the swarm, the name means the local one,
// so that nobody removes the swarm's data in place of a leftover.
type Merged struct {
	State  *swarmstate.State
	Local  hostapi.Volumes
	Editor *Editor
}

// replica returns this manager's copy of the state, or nil if it has no volumes. It needs no leader.
func (m Merged) replica() *store.Snapshot {
	if s, err := m.State.Swarm.Replica(); err == nil && s.Volumes.Len() > 0 {
		return s
	}
	return nil
}

// shown returns the state whose volumes a reply shows, or nil. The pool asks each node for its own.
func (m Merged) shown(ctx context.Context) *store.Snapshot {
	s := m.replica()
	if s == nil || remote.ViaPool(ctx) {
		return nil
	}
	if _, reads := httpapi.ReadOnlyReply(ctx); reads {
		if current, err := m.State.Read(ctx); err == nil {
			return current
		}
	}
	return s
}

// record returns the swarm volume that a name means on this node, or nil. s may be nil.
func (m Merged) record(ctx context.Context, s *store.Snapshot, name string) *object.Volume {
	if s == nil {
		return nil
	}
	v := volumes.Named(s, name)
	if v == nil || v.Home == m.State.Swarm.Info(ctx).NodeID && v.Origin != object.OriginNew {
		return v
	}
	if local, err := m.Local.Inspect(ctx, name); err == nil && local.Driver != object.VolumeDriver {
		return nil
	}
	return v
}

func (m Merged) show(ctx context.Context, s *store.Snapshot, v *object.Volume) volume.Volume {
	ownInstant := func(_ *object.Volume, c object.VolumeCopy) int64 { return c.Taken }
	out := volume.Volume{
		Name: v.Name, Driver: object.VolumeDriver, Scope: "global", CreatedAt: v.CreatedAt.Format(time.RFC3339),
		Labels: v.Labels, Options: v.Options,
		Status: map[string]any{"State": state(s, v), "Home": volumes.NodeName(s, v.Home), "Size": v.Size, "Copies": copies(s, v, ownInstant)},
	}
	if b := backupStatus(s, v, time.Now()); b != nil {
		out.Status["Backup"] = b
	}
	if v.Home == m.State.Swarm.Info(ctx).NodeID {
		local, _ := m.Local.Inspect(ctx, v.Name) // the directory may not exist yet
		out.Mountpoint = local.Mountpoint
	}
	return out
}

// List returns the volumes by name. With size it returns only those on this node's disk.
func (m Merged) List(ctx context.Context, size bool) ([]volume.Volume, error) {
	list, err := m.Local.List(ctx, size)
	if err != nil || size {
		return list, err
	}
	s := m.shown(ctx)
	if s == nil {
		return list, nil
	}
	list = slices.DeleteFunc(list, func(v volume.Volume) bool { return m.record(ctx, s, v.Name) != nil })
	for v := range s.Volumes.All() {
		list = append(list, m.show(ctx, s, v))
	}
	slices.SortStableFunc(list, func(a, b volume.Volume) int { return strings.Compare(a.Name, b.Name) })
	return list, nil
}

// Inspect returns one volume.
func (m Merged) Inspect(ctx context.Context, name string) (volume.Volume, error) {
	s := m.shown(ctx)
	if v := m.record(ctx, s, name); v != nil {
		return m.show(ctx, s, v), nil
	}
	return m.Local.Inspect(ctx, name)
}

// Create makes a volume, or returns the one that has the name.
func (m Merged) Create(ctx context.Context, req volume.CreateRequest) (volume.Volume, error) {
	if req.Driver != object.VolumeDriver {
		s := m.replica()
		switch v := m.record(ctx, s, req.Name); {
		case v == nil:
			return m.Local.Create(ctx, req)
		case req.Driver == "" && len(req.DriverOpts) == 0:
			return m.show(ctx, s, v), nil
		}
		return volume.Volume{}, conflict("volume %s is a swarm volume: choose another name", req.Name)
	}
	if err := m.Editor.edit(ctx, func(s *store.Snapshot) (*volumes.Edit, error) { return creation(s, req) }); err != nil {
		return volume.Volume{}, err
	}
	s, err := m.State.Read(ctx)
	if err != nil {
		return volume.Volume{}, err
	}
	v, err := find(s, req.Name)
	if err != nil {
		return volume.Volume{}, err
	}
	return m.show(ctx, s, v), nil
}

// creation returns nil if the volume exists as it is asked for.
func creation(s *store.Snapshot, req volume.CreateRequest) (*volumes.Edit, error) {
	switch v := volumes.Named(s, req.Name); {
	case v == nil:
	case v.Removing:
		return nil, conflict("volume %s is being removed", v.Name)
	case len(req.DriverOpts) > 0 && !maps.Equal(v.Options, req.DriverOpts):
		return nil, conflict("volume %s already exists with different options: change them with 'skep volume update'", v.Name)
	default:
		return nil, nil //nolint:nilnil // nothing is to be done
	}
	e, err := volumes.Create(req.Name, req.Labels)
	if err != nil {
		return nil, err
	}
	return e, e.SetOptions(req.DriverOpts)
}

// Prune removes unused local volumes, and never one of the swarm.
func (m Merged) Prune(ctx context.Context, named bool, keep func(volume.Volume) bool) (volume.PruneReport, error) {
	s := m.replica()
	return m.Local.Prune(ctx, named, func(v volume.Volume) bool {
		hasRecord := s != nil && volumes.Named(s, v.Name) != nil
		ofSwarm := v.Driver == object.VolumeDriver || hasRecord
		return ofSwarm || keep(v)
	})
}

// AllowMounts refuses a container that would get an empty local volume in place of one of the swarm.
func (m Merged) AllowMounts(ctx context.Context, h *container.HostConfig) error {
	s := m.replica()
	if s == nil {
		return nil
	}
	var names []string
	for _, b := range h.Binds {
		source, _, _ := strings.Cut(b, ":")
		names = append(names, source)
	}
	for _, each := range h.Mounts {
		if each.Type == mount.TypeVolume {
			names = append(names, each.Source)
		}
	}
	for _, name := range names {
		switch v := m.record(ctx, s, name); {
		case v == nil:
		case v.Home == "":
			return conflict("swarm volume %s has no home node yet: mount it in a service, or run 'skep volume move %[1]s NODE'", name)
		case v.Home != m.State.Swarm.Info(ctx).NodeID:
			return conflict("swarm volume %s is on %s: run the container there, or mount the volume in a service", name, volumes.NodeName(s, v.Home))
		case !volumes.Mountable(v) || v.Origin != "":
			return conflict("swarm volume %s cannot be mounted now, because its state is %q: see 'skep volume ls'", name, state(s, v))
		}
	}
	return nil
}

// Remove removes a volume. For one of the swarm it waits a while until the nodes have deleted the data.
func (m Merged) Remove(ctx context.Context, name string, force bool) error {
	if v := m.record(ctx, m.replica(), name); v != nil {
		return m.remove(ctx, v.ID)
	}
	if _, err := m.State.Swarm.Replica(); err != nil && m.State.Swarm.Info(ctx).NodeID != "" {
		if local, _ := m.Local.Inspect(ctx, name); local.Driver == object.VolumeDriver {
			return errkind.Errorf(errdefs.ErrUnavailable, "volume %s is a swarm volume: run this command on a manager", name)
		}
	}
	return m.Local.Remove(ctx, name, force)
}
