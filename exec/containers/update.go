package containers

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"
	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/runc/libcontainer"
	"github.com/opencontainers/runc/libcontainer/specconv"

	"skep/exec/runspec"
	"skep/store/errkind"
)

// Update changes a container's limits and restart policy, at once if it runs. If the kernel
// refuses a limit, the old ones stay.
func (e *Engine) Update(ctx context.Context, ref string, u container.UpdateConfig) (warnings []string, err error) {
	c, err := e.find(ref)
	if err != nil {
		return nil, err
	}
	if err = c.lock(ctx); err != nil {
		return nil, err
	}
	defer c.unlock()
	if c.isRemoved() {
		return nil, errkind.Errorf(errdefs.ErrNotFound, "No such container: %s", ref)
	}
	old := c.rec()
	r := old
	if r.Host, err = runspec.Update(old.Host, &u); err != nil {
		return nil, err
	}
	from, known, err := e.limits(&old)
	if err != nil {
		from = &cgroups.Resources{} // a disk is gone; this update may remove its limit
	}
	to, warnings, err := e.limits(&r)
	if err != nil {
		return nil, err
	}
	if err = e.setLimits(c, from, to); err == nil {
		err = e.saveRecord(&r)
	}
	if err != nil {
		return nil, errors.Join(err, e.setLimits(c, to, from))
	}
	c.mu.Lock()
	c.record.Host.Resources, c.record.Host.RestartPolicy = r.Host.Resources, r.Host.RestartPolicy
	c.mu.Unlock()
	if r.Host.RestartPolicy.IsNone() && c.status().Restarting {
		e.cancelRestart(ctx, c)
	}
	e.publish(c, events.ActionUpdate)
	return slices.DeleteFunc(warnings, func(w string) bool { return slices.Contains(known, w) }), nil
}

// limits returns the settings of a container's cgroup.
func (e *Engine) limits(r *record) (_ *cgroups.Resources, warnings []string, err error) {
	in := e.input(r, "")
	if in.Paths.Disks, err = disks(&r.Host.Resources); err != nil {
		return nil, nil, err
	}
	spec, warnings, err := runspec.Generate(in)
	if err != nil {
		return nil, nil, err
	}
	group, err := specconv.CreateCgroupConfig(&specconv.CreateOpts{Spec: spec}, nil)
	if err != nil {
		return nil, nil, err
	}
	return group.Resources, warnings, nil
}

// setLimits changes the cgroup of a container, if it runs. The caller holds op.
func (e *Engine) setLimits(c *instance, from, to *cgroups.Resources) error {
	if s := c.status(); !s.Running || s.Restarting || reflect.DeepEqual(from, to) {
		return nil
	}
	// Processors come last: there is no value that takes a choice of them back.
	all := lifting(from, *to)
	first := all
	first.CpusetCpus, first.CpusetMems = "", ""
	for _, step := range []cgroups.Resources{first, all} {
		err := e.setCgroup(c.id, step)
		if errors.Is(err, libcontainer.ErrNotRunning) || errors.Is(err, libcontainer.ErrNotExist) {
			return nil // it has just ended
		}
		if err != nil {
			return invalid("Cannot update container %s: %w", c.id, err)
		}
	}
	return nil
}

func (e *Engine) setCgroup(id string, r cgroups.Resources) error {
	ctr, err := libcontainer.Load(e.stateRoot(), id)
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
