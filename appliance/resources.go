package appliance

import (
	"github.com/moby/moby/api/types/container"

	"skep/admin/config"
	"skep/exec/tasks"
)

// genericResources returns the generic resources of the node file.
func genericResources(declared []config.GenericResource) (all tasks.Resources) {
	for _, g := range declared {
		r := tasks.Resource{Kind: g.Kind, Name: g.Name, Count: int64(g.Count)}
		for _, text := range g.Devices {
			d, _ := config.ParseDevice(text) // checked with the node file
			r.Devices = append(r.Devices, container.DeviceMapping{PathOnHost: d.Host, PathInContainer: d.Container, CgroupPermissions: d.Access})
		}
		all = append(all, r)
	}
	return all
}
