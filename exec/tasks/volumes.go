package tasks

import (
	"slices"

	"github.com/moby/moby/api/types/mount"

	"skep/exec/taskerr"
	"skep/exec/volumes"
	"skep/store/errkind"
	"skep/store/object"
)

// grants returns the swarm volumes that a task was assigned with.
func grants(t *object.Task) (list []volumes.Grant) {
	for _, v := range t.Volumes {
		list = append(list, volumes.Grant(v))
	}
	return list
}

// withoutDrivers removes driver and options from the mounts of those volumes: they are the record's.
// It changes mounts, whose templates are expanded.
func withoutDrivers(mounts []mount.Mount, t *object.Task) []mount.Mount {
	for _, m := range mounts {
		granted := slices.ContainsFunc(t.Volumes, func(v object.TaskVolume) bool { return v.Name == m.Source })
		if granted && m.Type == mount.TypeVolume && m.VolumeOptions != nil {
			m.VolumeOptions.DriverConfig = nil
		}
	}
	return mounts
}

// awaitDisks returns a temporary error while a mount's disk is absent. A rejected task could be replaced on another
// node, without its data.
func (c *Controller) awaitDisks(mounts []mount.Mount) error {
	if c.x.CheckDisk == nil {
		return nil
	}
	for _, m := range mounts {
		if err := c.x.CheckDisk(m); err != nil {
			return errkind.Errorf(taskerr.ErrTemporary, "waiting for its data at %s: %v", m.Target, err)
		}
	}
	return nil
}
