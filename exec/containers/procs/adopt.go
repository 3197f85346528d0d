package procs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/opencontainers/runc/libcontainer"

	"skep/exec/containers/record"
	"skep/exec/shim"
)

// AwaitPID waits for a creator that an earlier run of the node started, and returns the
// ID of the container's process.
func (t *Table) AwaitPID(ctx context.Context, id string) (int, error) {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for range 250 {
		pid, err := shim.ReadPID(t.Dirs.RunDir(id))
		if !errors.Is(err, fs.ErrNotExist) { // the file is written whole, and may be damaged since
			return t.checkPID(id, pid, err)
		}
		if _, err := shim.ReadExit(t.Dirs.RunDir(id)); err == nil || errors.Is(err, shim.ErrNotCreated) {
			return 0, shim.ErrNotCreated
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
	return 0, fmt.Errorf("container %s was not created in time", id[:12])
}

// checkPID compares the file "pid" with the runtime's state and corrects it if it is
// damaged: the shim needs it to tell the container's process from its other children.
func (t *Table) checkPID(id string, pid int, damaged error) (int, error) {
	if damaged == nil && t.Signal(id, pid, 0) == nil {
		return pid, nil
	}
	ctr, err := libcontainer.Load(t.Dirs.StateRoot(), id)
	if err != nil {
		return pid, damaged
	}
	state, err := ctr.State()
	if err != nil || t.Signal(id, state.InitProcessPid, 0) != nil {
		return pid, damaged // it has ended
	}
	pid = state.InitProcessPid
	return pid, os.WriteFile(filepath.Join(t.Dirs.RunDir(id), "pid"), fmt.Append(nil, pid), 0o600)
}

// StopUnknown ends a container that has no readable record.
func (t *Table) StopUnknown(ctx context.Context, id string) {
	pid, err := shim.ReadPID(t.Dirs.RunDir(id))
	if err == nil && t.Signal(id, pid, syscall.SIGTERM) == nil {
		t.AwaitEnd(ctx, id, record.DefaultGrace)
	}
	if err := t.Kill(ctx, id); err != nil {
		t.Logger.ErrorContext(ctx, "could not kill a container", "container", id[:12], "err", err)
	}
}
