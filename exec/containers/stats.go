package containers

import (
	"context"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"

	"skep/exec/containers/stats"
	"skep/store/errkind"
)

// Stats returns one sample of the resources that the container uses: zero if it does not
// run.
func (in *inspector) Stats(_ context.Context, ref string) (container.StatsResponse, error) {
	c, err := in.index.find(ref)
	if err != nil {
		return container.StatsResponse{}, err
	}
	s := c.Status()
	out := container.StatsResponse{ID: c.id, Name: "/" + c.name(), OSType: "linux", Read: time.Now().UTC()}
	if !s.Running || s.Restarting {
		return out, nil
	}
	return stats.Sample(out, in.dirs.StateRoot(), s.Pid, c.Record().Host.NetworkMode.IsHost())
}

// Top lists the container's processes, from /proc: the node runs no ps. Of its arguments
// those are supported that choose columns: "-ef" (the default), "aux", and "-o NAME,NAME".
func (in *inspector) Top(ctx context.Context, ref, psArgs string) (container.TopResponse, error) {
	c, err := in.index.find(ref)
	if err != nil {
		return container.TopResponse{}, err
	}
	s := c.Status()
	switch {
	case s.Restarting:
		return container.TopResponse{}, errkind.Errorf(errdefs.ErrConflict, "container %s is restarting, wait until the container is running", c.id)
	case !s.Running:
		return container.TopResponse{}, errkind.Errorf(errdefs.ErrConflict, "container %s is not running", c.id)
	}
	out, err := stats.Top(ctx, in.dirs.StateRoot(), c.id, s.Pid, psArgs)
	if err == nil {
		in.events.Container(c, events.ActionTop)
	}
	return out, err
}

// Usages measures all containers. It reads four or five files for each, where
// [Engine.Stats] reads dozens. After an error the other containers are still measured.
func (in *inspector) Usages() ([]stats.Usage, error) {
	all := in.index.all()
	return stats.Measure(len(all), func(i int) stats.Target { return all[i].usageTarget(in.procs.Cgroup(all[i].id)) })
}

func (c *instance) usageTarget(cgroup string) stats.Target {
	c.mu.Lock()
	defer c.mu.Unlock()
	u := stats.Usage{
		Name: c.record.Name, Labels: c.record.Config.Labels, State: c.st.State(), Started: c.st.StartedAt, Restarts: c.st.Restarts,
		MemoryLimit: uint64(max(c.record.Host.Memory, 0)), CPULimited: c.record.Host.NanoCPUs > 0 || c.record.Host.CPUQuota > 0,
	}
	if c.health != nil {
		u.Health = c.health.Status
	}
	return stats.Target{Known: u, Cgroup: cgroup, PID: c.st.Pid, NetworkMode: c.record.Host.NetworkMode}
}
