package runspec

import (
	"cmp"
	"reflect"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/store/errkind"
)

// Update returns a container's configuration with the changes of u. Fields that u does not
// set stay as they are. [Generate] checks the result.
func Update(h container.HostConfig, u *container.UpdateConfig) (container.HostConfig, error) {
	if err := refuseFirst(refusedResources(&u.Resources)); err != nil {
		return h, err
	}
	if name := changesFixed(&h.Resources, &u.Resources); name != "" {
		return h, errkind.Errorf(errdefs.ErrInvalidArgument, "%s cannot be updated: create the container again", name)
	}
	if what := conflict(&h.Resources, &u.Resources); what != "" {
		return h, errkind.Errorf(errdefs.ErrConflict, "%s", what)
	}
	if u.RestartPolicy != (container.RestartPolicy{}) {
		h.RestartPolicy = u.RestartPolicy
		h.RestartPolicy.Name = cmp.Or(h.RestartPolicy.Name, container.RestartPolicyDisabled)
		if err := container.ValidateRestartPolicy(h.RestartPolicy); err != nil {
			return h, errkind.Errorf(errdefs.ErrInvalidArgument, "%w", err)
		}
		if h.AutoRemove && !h.RestartPolicy.IsNone() {
			return h, errkind.Errorf(errdefs.ErrConflict, "Restart policy cannot be updated because AutoRemove is enabled for the container")
		}
	}
	updateLimits(&h.Resources, &u.Resources)
	return h, checkLimits(&u.Resources)
}

func updateLimits(r, u *container.Resources) {
	r.CPUShares = cmp.Or(u.CPUShares, r.CPUShares)
	r.NanoCPUs = cmp.Or(u.NanoCPUs, r.NanoCPUs)
	r.CPUPeriod = cmp.Or(u.CPUPeriod, r.CPUPeriod)
	r.CPUQuota = cmp.Or(u.CPUQuota, r.CPUQuota)
	r.CpusetCpus = cmp.Or(u.CpusetCpus, r.CpusetCpus)
	r.CpusetMems = cmp.Or(u.CpusetMems, r.CpusetMems)
	r.Memory = cmp.Or(u.Memory, r.Memory)
	r.MemorySwap = cmp.Or(u.MemorySwap, r.MemorySwap)
	r.MemoryReservation = cmp.Or(u.MemoryReservation, r.MemoryReservation)
	r.BlkioWeight = cmp.Or(u.BlkioWeight, r.BlkioWeight)
	if u.PidsLimit != nil {
		r.PidsLimit = new(max(*u.PidsLimit, 0))
	}
	updateList(&r.BlkioWeightDevice, u.BlkioWeightDevice)
	updateList(&r.BlkioDeviceReadBps, u.BlkioDeviceReadBps)
	updateList(&r.BlkioDeviceReadIOps, u.BlkioDeviceReadIOps)
	updateList(&r.BlkioDeviceWriteBps, u.BlkioDeviceWriteBps)
	updateList(&r.BlkioDeviceWriteIOps, u.BlkioDeviceWriteIOps)
}

// updateList replaces a list unless the new one is nil. An empty one removes all entries.
func updateList[T any](list *[]T, with []T) {
	if with != nil {
		*list = with
	}
}

// changesFixed names a field that u changes and that is fixed when a container is created.
// Clients may send back what they have read.
func changesFixed(r, u *container.Resources) string {
	for _, f := range []struct {
		name     string
		set      bool
		old, now any
	}{
		{"CgroupParent", u.CgroupParent != "", r.CgroupParent, u.CgroupParent},
		{"Devices", len(u.Devices) > 0, r.Devices, u.Devices},
		{"DeviceRequests", len(u.DeviceRequests) > 0, r.DeviceRequests, u.DeviceRequests},
		{"DeviceCgroupRules", len(u.DeviceCgroupRules) > 0, r.DeviceCgroupRules, u.DeviceCgroupRules},
		{"Ulimits", len(u.Ulimits) > 0, r.Ulimits, u.Ulimits},
		{"MemorySwappiness", u.MemorySwappiness != nil && *u.MemorySwappiness != -1, r.MemorySwappiness, u.MemorySwappiness},
		{"OomKillDisable", u.OomKillDisable != nil, isTrue(r.OomKillDisable), isTrue(u.OomKillDisable)},
	} {
		if f.set && !reflect.DeepEqual(f.old, f.now) {
			return f.name
		}
	}
	return ""
}

func isTrue(b *bool) bool { return b != nil && *b }

// conflict returns why new limits do not go with those that stay, in Docker's words.
func conflict(r, u *container.Resources) string {
	both := func(now, old string) string {
		return "Conflicting options: " + now + " cannot be updated as " + old + " has already been set"
	}
	switch {
	case u.NanoCPUs > 0 && r.CPUPeriod > 0:
		return both("Nano CPUs", "CPU Period")
	case u.NanoCPUs > 0 && r.CPUQuota > 0:
		return both("Nano CPUs", "CPU Quota")
	case u.CPUPeriod > 0 && r.NanoCPUs > 0:
		return both("CPU Period", "NanoCPUs")
	case u.CPUQuota != 0 && r.NanoCPUs > 0:
		return both("CPU Quota", "NanoCPUs")
	case u.MemorySwap == 0 && r.MemorySwap > 0 && u.Memory > r.MemorySwap:
		return "Memory limit should be smaller than already set memoryswap limit, update the memoryswap at the same time"
	}
	return ""
}
