package containers

import (
	"context"
	"log/slog"

	"skep/exec/containers/nodecgroup"
	"skep/exec/shim"
)

// shimStarter starts the shims of containers and executions.
type shimStarter struct {
	exe      string
	exeReady func() error // may be nil
	cgroups  []nodecgroup.Shims
	warmer   nodecgroup.Warmer
	runner   *runner
	logger   *slog.Logger
}

// moveShim moves a shim that has just been started to its cgroup. If that fails, its
// container ends when the node's service is stopped.
func (ss *shimStarter) moveShim(pid int) {
	for _, x := range ss.cgroups {
		if err := x.Add(pid); err != nil {
			ss.logger.Warn("a container will end with the node's service", "err", err)
		}
	}
}

// warmCgroups keeps moves between cgroups fast until release is called.
func (ss *shimStarter) warmCgroups(ctx context.Context) (release func()) {
	return ss.warmer.Warm(ctx, ss.runner.background)
}

// startShim starts a shim from the node's runtime program, and moves it to the shims' cgroup.
func (ss *shimStarter) startShim(ctx context.Context, p shim.Plan) (*shim.Process, error) {
	if ss.exeReady != nil {
		if err := ss.exeReady(); err != nil {
			return nil, err
		}
	}
	p.Exe, p.Started = ss.exe, ss.moveShim
	return shim.Start(ctx, p)
}
