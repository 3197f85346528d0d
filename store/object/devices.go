package object

import (
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/devicespec"
	"skep/store/labelspec"
)

// A task can get devices of the Container Device Interface (CDI), such as GPUs, in two ways. Labels of its container ask
// for devices that it shares with other tasks. Generic resources reserve devices for the task alone.

// SharedDevices returns the CDI devices that the labels of a task's container ask for.
func SharedDevices(t *swarm.TaskSpec) []container.DeviceRequest {
	if t.ContainerSpec == nil {
		return nil
	}
	return labelspec.DeviceRequests(t.ContainerSpec.Labels)
}

// DeviceRequests returns the [SharedDevices] of the revision's tasks. It returns none if the labels were stored without
// a check; see [Revision.Devices].
func (r *Revision) DeviceRequests() []container.DeviceRequest {
	if !r.Devices {
		return nil
	}
	return SharedDevices(&r.Spec)
}

// ReservedDeviceKinds returns the kinds of CDI devices among the generic resources of a task.
func ReservedDeviceKinds(t *swarm.TaskSpec) (kinds []string) {
	for _, g := range GenericResources(t) {
		if n := g.NamedResourceSpec; n != nil && devicespec.IsKind(n.Kind) {
			kinds = append(kinds, n.Kind)
		}
		if d := g.DiscreteResourceSpec; d != nil && devicespec.IsKind(d.Kind) {
			kinds = append(kinds, d.Kind)
		}
	}
	return kinds
}
