package containers

import (
	"context"
	"slices"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"golang.org/x/sys/unix"

	"skep/exec/containers/procs"
	"skep/store/pace"
)

// A build can be repeated, so it must run out of memory before any service does. Its processes have the highest OOM
// score (see [runspec.Input.Background]). This file has what that score cannot do.

const (
	// killCheckEvery is how often a running step is checked for killed processes.
	killCheckEvery = 250 * time.Millisecond
	// leastStepMemory lets a shell run a small command, however little memory is available.
	leastStepMemory = 32 << 20
)

// limitStepMemory limits a step to the memory that is available now, if its OOM score does not protect the services.
// Other steps get no limit, because the kernel can often free more memory than it reports as available.
func (in *inspector) limitStepMemory(host *container.HostConfig) {
	// Killing a process frees nothing of a tmpfs, so the kernel would continue with a service.
	hasTmpfs := slices.ContainsFunc(host.Mounts, func(m mount.Mount) bool { return m.Type == mount.TypeTmpfs })
	// A large service with a raised score can outrank the small processes of a step.
	mayBeOutranked := slices.ContainsFunc(in.index.all(), func(c *instance) bool { return c.Status().Running && c.Record().Host.OomScoreAdj > 0 })
	if host.Memory != 0 || host.MemorySwap != 0 || !hasTmpfs && !mayBeOutranked {
		return
	}
	if available, ok := in.procs.AvailableMemory(); ok {
		host.Memory = max(available/10*9, leastStepMemory) // the rest lets services and the node grow meanwhile
		host.MemorySwap = -1
	}
}

// stopStepAtFirstKill kills a step once the kernel has killed one of its processes, and returns then or when ctx ends.
// The step has failed at that point, and its other processes might wait forever or be started again and again.
func (e *Engine) stopStepAtFirstKill(ctx context.Context, c *instance) {
	seen := 0
	for pace.Pause(ctx, killCheckEvery) == nil {
		kills := procs.MachineKills() // it is much cheaper to read than the container's state
		if kills != seen && e.procs.OOMKilled(c.id) {
			_ = e.procs.Signal(c.id, c.Status().Pid, unix.SIGKILL) // it fails only if the step has just ended
			return
		}
		seen = kills
	}
}
