package scheduler

import (
	"maps"
	"slices"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/devicespec"
	"skep/store/object"
)

// A task shares the CDI devices that its labels ask for, and has those to itself that it reserves as
// generic resources. Only the node knows which card a reservation got. To keep other tasks from that
// card, the tasks that share a class of devices and those that reserve it get different nodes.

// deviceUse is a way in which tasks use a class of devices.
type deviceUse struct {
	class    string
	reserved bool
	// service is empty in the count of all services.
	service string
}

// deviceDemand is what a task needs of a node's CDI devices.
type deviceDemand struct {
	shared []container.DeviceRequest
	// kinds are those that it reserves. [Resources] counts them.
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

// conflict returns the reason for which the tasks on a node keep this one from its devices, or fit.
func (d *deviceDemand) conflict(n *candidateNode) filter {
	for _, use := range d.uses {
		all := deviceUse{class: use.class, reserved: !use.reserved}
		own := deviceUse{class: use.class, reserved: !use.reserved, service: d.service}
		switch {
		case n.devices[all] == n.devices[own]: // an update from one use to the other would wait for itself
		case use.reserved:
			return devicesShared
		default:
			return devicesReserved
		}
	}
	return fit
}

// countOn adds tasks to the users of a node's devices.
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
