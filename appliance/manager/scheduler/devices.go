package scheduler

import (
	"maps"
	"slices"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/devicespec"
	"skep/store/object"
)

// A task gets devices such as GPUs, which the node describes in CDI (Container Device Interface) files, in two ways.
// It shares the devices that its labels ask for, and has those to itself that it reserves as generic resources. Only
// the node knows which card a reservation got, so a task that shares could end up on a reserved card. To prevent
// that, tasks that share a class of devices and tasks that reserve it are placed on different nodes.

// deviceUse is a way in which tasks use a class of devices. It is the key under which a node counts those tasks, once
// for each service and once for all services together.
type deviceUse struct {
	class    string
	reserved bool
	// service is empty in the count of all services.
	service string
}

// deviceDemand is what a task needs of a node's CDI devices.
type deviceDemand struct {
	shared []container.DeviceRequest
	// kinds are the kinds of devices that it reserves. [Resources] checks whether enough of them are free.
	kinds   []string
	uses    []deviceUse
	service string
}

func devicesOf(rev *object.Revision) deviceDemand {
	d := deviceDemand{service: rev.ServiceID, shared: rev.DeviceRequests(), kinds: object.ReservedDeviceKinds(&rev.Spec)}
	for _, class := range devicespec.Classes(d.shared) {
		d.uses = append(d.uses, deviceUse{class: class})
	}
	for _, kind := range d.kinds {
		d.uses = append(d.uses, deviceUse{class: devicespec.Class(kind), reserved: true})
	}
	return d
}

// areOn reports whether a node has the devices, be they free or not.
func (d *deviceDemand) areOn(n *object.Node) bool {
	if len(d.uses) == 0 {
		return true
	}
	inventory := devicespec.Of(&n.Description)
	_, missing := inventory.Resolve(d.shared)
	return missing == "" && !slices.ContainsFunc(d.kinds, func(kind string) bool { return len(inventory.OfKind(kind)) == 0 })
}

// conflict returns fit, unless tasks of another service on the node use one of the task's classes in the opposite
// way. It then returns the reason.
func (d *deviceDemand) conflict(n *candidateNode) filter {
	for _, use := range d.uses {
		all := deviceUse{class: use.class, reserved: !use.reserved}
		own := deviceUse{class: use.class, reserved: !use.reserved, service: d.service}
		switch {
		case n.devices[all] == n.devices[own]:
			// No other service conflicts. The service's own tasks do not count, or an update from sharing to
			// reserving would be blocked by the tasks that it replaces.
		case use.reserved:
			return devicesShared
		default:
			return devicesReserved
		}
	}
	return fit
}

// countOn adds a number of tasks with this demand to a node's counts. The number may be negative.
func (d *deviceDemand) countOn(n *candidateNode, tasks int) {
	for _, use := range d.uses {
		if n.devices == nil {
			n.devices = map[deviceUse]int{}
		}
		n.devices[use] += tasks
		use.service = d.service
		n.devices[use] += tasks
	}
}

// WithoutDevices returns a reservation without its CDI devices.
func (r *Resources) WithoutDevices() Resources {
	rest := *r
	rest.Generic = maps.Clone(r.Generic)
	maps.DeleteFunc(rest.Generic, func(g swarm.NamedGenericResource, _ int64) bool { return devicespec.IsKind(g.Kind) })
	return rest
}
