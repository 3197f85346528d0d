package launch

import (
	"errors"
	"fmt"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/exec/containers/record"
	"skep/exec/reexec"
	"skep/exec/runspec"
	"skep/exec/taskerr"
	"skep/store/errkind"
)

// PinNamespaces replaces the names in --network, --pid and --ipc=container:… by IDs: a name
// may later be another container's.
func (b *Builder) PinNamespaces(h *container.HostConfig) error {
	if h.NetworkMode.IsContainer() {
		other, err := b.Index.Find(h.NetworkMode.ConnectedContainer())
		if err != nil {
			return err
		}
		h.NetworkMode = container.NetworkMode("container:" + other.Record().ID)
	}
	if h.PidMode.IsContainer() {
		other, err := b.Index.Find(h.PidMode.Container())
		if err != nil {
			return err
		}
		h.PidMode = container.PidMode("container:" + other.Record().ID)
	}
	if h.IpcMode.IsContainer() {
		other, err := b.Index.Find(h.IpcMode.Container())
		if err != nil {
			return err
		}
		h.IpcMode = container.IpcMode("container:" + other.Record().ID)
	}
	return nil
}

// joinNamespaces adds the namespaces of other containers to in. It returns the mount of the
// /dev/shm that comes with an IPC namespace.
func (b *Builder) joinNamespaces(in *runspec.Input) ([]reexec.Bind, error) {
	if in.Host.PidMode.IsContainer() {
		_, pid, err := b.namespaceOwner("PID", in.Host.PidMode.Container(), errdefs.ErrInternal)
		if err != nil {
			return nil, err
		}
		in.Paths.PIDns = fmt.Sprintf("/proc/%d/ns/pid", pid)
	}
	if !in.Host.IpcMode.IsContainer() {
		return nil, nil
	}
	other, pid, err := b.namespaceOwner("IPC", in.Host.IpcMode.Container(), errdefs.ErrConflict)
	if err != nil {
		return nil, err
	}
	if m := other.Record().Host.IpcMode; !m.IsShareable() && !m.IsHost() && !m.IsContainer() {
		return nil, invalid("failed to join IPC namespace: container %s: non-shareable IPC (create it with --ipc=shareable)", other.Record().Name)
	}
	in.Paths.IPCns = fmt.Sprintf("/proc/%d/ns/ipc", pid)
	shm := reexec.Bind{PID: pid, Source: "/dev/shm", At: b.Dirs.StagingPath(in.ID, "shm")}
	in.Paths.Shm = shm.At
	return []reexec.Bind{shm}, nil
}

// namespaceOwner returns a running container and its first process. notRunning is the kind of
// the error if it does not run, which in Docker differs between namespaces.
func (b *Builder) namespaceOwner(kind, id string, notRunning error) (record.Live, int, error) {
	other, err := b.Index.Find(id)
	if err != nil {
		return nil, 0, invalid("failed to join %s namespace: %v", kind, err)
	}
	pid := other.Status().Pid
	if b.Procs.Signal(other.Record().ID, pid, 0) != nil {
		// After a reboot both start at once: the restart policy tries again.
		return nil, 0, errkind.Errorf(errors.Join(notRunning, taskerr.ErrTemporary),
			"failed to join %s namespace: container %s is not running: start %s first", kind, other.Record().ID, other.Record().Name)
	}
	return other, pid, nil
}
