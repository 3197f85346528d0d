package containers

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"

	"github.com/containerd/errdefs"

	"skep/exec/rootfs"
	"skep/store/errkind"
)

// withFiles calls f with the files of a container, with or without its mounts. A container that
// runs may end meanwhile. One that does not run is locked, because its writable layer must not
// be mounted twice.
func (e *Engine) withFiles(ctx context.Context, ref string, withMounts bool, f func(*instance, *rootfs.Root) error) error {
	c, err := e.index.find(ref)
	if err != nil {
		return err
	}
	if err = c.lock(ctx); err != nil {
		return err
	}
	root, err := e.runningFiles(ctx, c, withMounts)
	if errors.Is(err, os.ErrProcessDone) {
		defer c.unlock()
		root, err = e.stoppedFiles(ctx, c, withMounts)
	} else {
		c.unlock()
	}
	if err != nil {
		return err
	}
	defer root.Close()
	if err = f(c, root); err == nil && c.isRemoved() {
		return errkind.Errorf(errdefs.ErrConflict, "container %s was removed while its files were copied", ref)
	}
	return err
}

// runningFiles returns the files that a container's process sees, or [os.ErrProcessDone].
func (e *Engine) runningFiles(ctx context.Context, c *instance, withMounts bool) (*rootfs.Root, error) {
	pid := c.Status().Pid
	ns, err := os.Open("/proc/" + strconv.Itoa(pid) + "/ns/mnt")
	if errors.Is(err, fs.ErrNotExist) || err != nil && errdefs.IsConflict(e.signals.unlessEnded(c, err)) {
		return nil, os.ErrProcessDone
	}
	if err != nil {
		return nil, fmt.Errorf("open the container's mounts: %w", err)
	}
	defer ns.Close()
	if err = e.procs.Signal(c.id, pid, 0); err != nil { // the number may be another process's by now
		return nil, err
	}
	return rootfs.OfNamespace(ctx, ns, withMounts)
}

// stoppedFiles mounts the files that a container would see after a start. The caller holds op.
func (e *Engine) stoppedFiles(ctx context.Context, c *instance, withMounts bool) (*rootfs.Root, error) {
	if c.isRemoved() {
		return nil, errkind.Errorf(errdefs.ErrNotFound, "No such container: %s", c.id)
	}
	r := c.Record()
	return e.layers.MountStopped(ctx, &r, withMounts)
}
