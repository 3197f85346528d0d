package containers

import (
	"errors"
	"fmt"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/exec/reexec"
	"skep/exec/runspec"
	"skep/exec/taskerr"
	"skep/store/errkind"
)

// pinNamespaces replaces the names in --network, --pid and --ipc=container:… by IDs: a name
// may later be another container's.
func (e *Engine) pinNamespaces(h *container.HostConfig) error {
	if h.NetworkMode.IsContainer() {
		other, err := e.find(h.NetworkMode.ConnectedContainer())
		if err != nil {
			return err
		}
		h.NetworkMode = container.NetworkMode("container:" + other.id)
	}
	if h.PidMode.IsContainer() {
		other, err := e.find(h.PidMode.Container())
		if err != nil {
			return err
		}
		h.PidMode = container.PidMode("container:" + other.id)
	}
	if h.IpcMode.IsContainer() {
		other, err := e.find(h.IpcMode.Container())
		if err != nil {
			return err
		}
		h.IpcMode = container.IpcMode("container:" + other.id)
	}
	return nil
}

// joinNamespaces adds the namespaces of other containers to in. It returns the mount of the
// /dev/shm that comes with an IPC namespace.
func (e *Engine) joinNamespaces(in *runspec.Input) ([]reexec.Bind, error) {
	if in.Host.PidMode.IsContainer() {
		_, pid, err := e.namespaceOwner("PID", in.Host.PidMode.Container(), errdefs.ErrInternal)
		if err != nil {
			return nil, err
		}
		in.Paths.PIDns = fmt.Sprintf("/proc/%d/ns/pid", pid)
	}
	if !in.Host.IpcMode.IsContainer() {
		return nil, nil
	}
	other, pid, err := e.namespaceOwner("IPC", in.Host.IpcMode.Container(), errdefs.ErrConflict)
	if err != nil {
		return nil, err
	}
	if m := other.rec().Host.IpcMode; !m.IsShareable() && !m.IsHost() && !m.IsContainer() {
		return nil, invalid("failed to join IPC namespace: container %s: non-shareable IPC (create it with --ipc=shareable)", other.name())
	}
	in.Paths.IPCns = fmt.Sprintf("/proc/%d/ns/ipc", pid)
	shm := reexec.Bind{PID: pid, Source: "/dev/shm", At: e.stagingPath(in.ID, "shm")}
	in.Paths.Shm = shm.At
	return []reexec.Bind{shm}, nil
}

// namespaceOwner returns a running container and its first process. notRunning is the kind of
// the error if it does not run, which in Docker differs between namespaces.
func (e *Engine) namespaceOwner(kind, id string, notRunning error) (*instance, int, error) {
	other, err := e.find(id)
	if err != nil {
		return nil, 0, invalid("failed to join %s namespace: %v", kind, err)
	}
	pid := other.status().Pid
	if e.signalProcess(other.id, pid, 0) != nil {
		// After a reboot both start at once: the restart policy tries again.
		return nil, 0, errkind.Errorf(errors.Join(notRunning, taskerr.ErrTemporary),
			"failed to join %s namespace: container %s is not running: start %s first", kind, other.id, other.name())
	}
	return other, pid, nil
}
