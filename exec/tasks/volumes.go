package tasks

import (
	"slices"

	"github.com/moby/moby/api/types/mount"

	"skep/exec/volumes"
	"skep/store/object"
)

// grants returns the volumes of the swarm that a task was assigned with.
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
