package procs

import (
	"context"
	"log/slog"
	"time"

	"skep/exec/shim"
)

// ShimStartTimeout bounds the start of a container or an execution, without the time in the queue.
const ShimStartTimeout = 2 * time.Minute

// LostCode is the exit code of a process whose exit status is lost.
const LostCode = 255

// ShimStarter starts the shims of containers and executions.
type ShimStarter struct {
	Exe      string
	ExeReady func() error // may be nil
	Cgroups  []ShimsCgroup
	// Background runs a function in a goroutine, with a context that ends when the node stops.
	Background func(context.Context, func(context.Context)) error
	Logger     *slog.Logger

	warmer Warmer
}

// moveShim moves a shim that has just been started to its cgroup. If that fails, its
// container ends when the node's service is stopped.
func (ss *ShimStarter) moveShim(pid int) {
	for _, x := range ss.Cgroups {
		if err := x.Add(pid); err != nil {
			ss.Logger.Warn("a container will be killed when Skep's system service stops", "err", err)
		}
	}
}

// WarmCgroups keeps moves between cgroups fast until release is called.
func (ss *ShimStarter) WarmCgroups(ctx context.Context) (release func()) {
	return ss.warmer.Warm(ctx, ss.Background)
}

// Start starts a shim from the node's runtime program, and moves it to the shims' cgroup.
func (ss *ShimStarter) Start(ctx context.Context, p shim.Plan) (*shim.Process, error) {
	if ss.ExeReady != nil {
		if err := ss.ExeReady(); err != nil {
			return nil, err
		}
	}
	p.Exe, p.Started = ss.Exe, ss.moveShim
	return shim.Start(ctx, p)
}
