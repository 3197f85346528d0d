package procs

import (
	"cmp"
	"errors"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/runc/libcontainer"
)

func (t *Table) setCgroup(id string, r cgroups.Resources) error {
	ctr, err := libcontainer.Load(t.Dirs.StateRoot(), id)
	if err != nil {
		return err
	}
	cfg := ctr.Config()
	cfg.Cgroups.SkipDevices = true // also when the runtime goes back to these after an error
	group := *cfg.Cgroups
	r.Devices, r.SkipDevices = group.Devices, true
	r.MemoryCheckBeforeUpdate = true // else version 2 kills a container that uses more
	group.Resources = &r
	cfg.Cgroups = &group
	return ctr.Set(cfg)
}

// lifting returns to with the values that remove the limits which only from has. To the
// runtime, zero means no change.
func lifting(from *cgroups.Resources, to cgroups.Resources) cgroups.Resources {
	lift(from.Memory, &to.Memory, -1)
	lift(from.MemorySwap, &to.MemorySwap, -1)
	lift(from.CpuQuota, &to.CpuQuota, -1)
	lift(from.CpuShares, &to.CpuShares, 1024)
	lift(from.CpuWeight, &to.CpuWeight, 100)
	lift(from.PidsLimit, &to.PidsLimit, new(int64(-1)))
	noRate := uint64(0)
	if cgroups.IsCgroup2UnifiedMode() {
		noRate = 1<<64 - 1
		lift(from.MemoryReservation, &to.MemoryReservation, 1) // less than a page
	} else {
		lift(from.MemoryReservation, &to.MemoryReservation, -1)
	}
	for now, old := range map[*[]*cgroups.ThrottleDevice][]*cgroups.ThrottleDevice{
		&to.BlkioThrottleReadBpsDevice: from.BlkioThrottleReadBpsDevice, &to.BlkioThrottleReadIOPSDevice: from.BlkioThrottleReadIOPSDevice,
		&to.BlkioThrottleWriteBpsDevice: from.BlkioThrottleWriteBpsDevice, &to.BlkioThrottleWriteIOPSDevice: from.BlkioThrottleWriteIOPSDevice,
	} {
		for _, d := range old { // a later entry for the same device wins
			*now = append([]*cgroups.ThrottleDevice{cgroups.NewThrottleDevice(d.Major, d.Minor, noRate)}, *now...)
		}
	}
	for _, d := range from.BlkioWeightDevice {
		usual := cgroups.NewWeightDevice(d.Major, d.Minor, cmp.Or(to.BlkioWeight, 100), 0)
		to.BlkioWeightDevice = append([]*cgroups.WeightDevice{usual}, to.BlkioWeightDevice...)
	}
	return to
}

func lift[T comparable](from T, to *T, unlimited T) {
	var unset T
	if from != unset && *to == unset {
		*to = unlimited
	}
}

// ChangeLimits changes the limits of a container's cgroup, unless the container has just ended.
func (t *Table) ChangeLimits(id string, from, to *cgroups.Resources) error {
	// Processors come last: there is no value that takes a choice of them back.
	all := lifting(from, *to)
	first := all
	first.CpusetCpus, first.CpusetMems = "", ""
	for _, step := range []cgroups.Resources{first, all} {
		err := t.setCgroup(id, step)
		if errors.Is(err, libcontainer.ErrNotRunning) || errors.Is(err, libcontainer.ErrNotExist) {
			return nil // it has just ended
		}
		if err != nil {
			return invalid("Cannot update container %s: %w", id, err)
		}
	}
	return nil
}
