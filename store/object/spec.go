package object

import (
	"slices"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
)

// ImageOf returns the image of a task's container, or "" if the spec has no container.
func ImageOf(t *swarm.TaskSpec) string {
	if t.ContainerSpec == nil {
		return ""
	}
	return t.ContainerSpec.Image
}

// MountsOf returns the mounts of a task's container, or nil if the spec has no container.
func MountsOf(t *swarm.TaskSpec) []mount.Mount {
	if t.ContainerSpec == nil {
		return nil
	}
	return t.ContainerSpec.Mounts
}

// MountedImages returns the sources of a task's mounts of type image.
func MountedImages(t *swarm.TaskSpec) (images []string) {
	for _, m := range MountsOf(t) {
		if m.Type == mount.TypeImage {
			images = append(images, m.Source)
		}
	}
	return images
}

// CanHoldData reports whether a mount is of a type that keeps what a task writes.
func CanHoldData(m mount.Mount) bool { return m.Type != mount.TypeTmpfs && m.Type != mount.TypeImage }

// ScaledToZero reports whether a service is replicated, and asks for no replicas.
func ScaledToZero(spec *swarm.ServiceSpec) bool {
	m := spec.Mode.Replicated
	return m != nil && m.Replicas != nil && *m.Replicas == 0
}

// HasOneTask reports whether a service is replicated, and has at most one replica.
func HasOneTask(spec *swarm.ServiceSpec) bool {
	r := spec.Mode.Replicated
	return r != nil && (r.Replicas == nil || *r.Replicas <= 1)
}

// NeedsSeveralNodes reports whether the tasks of a service cannot all run on one node.
func NeedsSeveralNodes(spec *swarm.ServiceSpec) bool {
	r := spec.Mode.Replicated
	if r == nil || HasOneTask(spec) {
		return IsGlobal(spec.Mode)
	}
	p := spec.TaskTemplate.Placement
	isLimited := p != nil && p.MaxReplicas > 0 && p.MaxReplicas < *r.Replicas
	hasHostPort := slices.ContainsFunc(PortsOf(spec.EndpointSpec), func(port swarm.PortConfig) bool { return !InMesh(port) && port.PublishedPort != 0 })
	return isLimited || hasHostPort
}
