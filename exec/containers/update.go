package containers

import (
	"context"
	"errors"
	"reflect"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"
	"github.com/opencontainers/cgroups"

	"skep/exec/runspec"
	"skep/store/errkind"
)

// Update changes a container's limits and restart policy, at once if it runs. If the kernel
// refuses a limit, the old ones stay.
func (e *Engine) Update(ctx context.Context, ref string, u container.UpdateConfig) (warnings []string, err error) {
	c, err := e.index.find(ref)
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
	old := c.Record()
	r := old
	if r.Host, err = runspec.Update(old.Host, &u); err != nil {
		return nil, err
	}
	from, known, err := e.jobs.Limits(&old)
	if err != nil {
		from = &cgroups.Resources{} // a disk is gone; this update may remove its limit
	}
	to, warnings, err := e.jobs.Limits(&r)
	if err != nil {
		return nil, err
	}
	if err = e.setLimits(c, from, to); err == nil {
		err = e.store.SaveRecord(&r)
	}
	if err != nil {
		return nil, errors.Join(err, e.setLimits(c, to, from))
	}
	c.mu.Lock()
	c.record.Host.Resources, c.record.Host.RestartPolicy = r.Host.Resources, r.Host.RestartPolicy
	c.mu.Unlock()
	if r.Host.RestartPolicy.IsNone() && c.Status().Restarting {
		e.cancelRestart(ctx, c)
	}
	if r.Host.Memory != old.Host.Memory || r.Host.MemorySwap != old.Host.MemorySwap {
		e.forgetFailures(c.id)
	}
	e.events.Container(c, events.ActionUpdate)
	return slices.DeleteFunc(warnings, func(w string) bool { return slices.Contains(known, w) }), nil
}

// setLimits changes the cgroup of a container, if it runs. The caller holds op.
func (e *Engine) setLimits(c *instance, from, to *cgroups.Resources) error {
	if s := c.Status(); !s.Running || s.Restarting || reflect.DeepEqual(from, to) {
		return nil
	}
	return e.procs.ChangeLimits(c.id, from, to)
}
