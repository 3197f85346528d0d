package containers

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"

	"github.com/containerd/errdefs"

	"skep/exec/containers/execs"
	"skep/exec/containers/fileaccess"
	"skep/exec/containers/procs"
	"skep/exec/rootfs"
	"skep/exec/volumes"
	"skep/store/errkind"
)

// fileAccess opens the files of containers, whether they run or not.
type fileAccess struct {
	index   *index
	procs   *procs.Table
	signals *signaller
	layers  *fileaccess.Opener
	volumes *volumes.Store
	events  execs.Publisher
}

// mountAccess says what is done to the mounts of a container whose files are opened.
type mountAccess int

const (
	noMounts mountAccess = iota
	reading
	writing
)

// withFiles calls f with the files of a container, with or without its mounts. A container that
// runs may end meanwhile. One that does not run is locked, because its writable layer must not
// be mounted twice.
func (fa *fileAccess) withFiles(ctx context.Context, ref string, access mountAccess, f func(*instance, *rootfs.Root) error) error {
	withMounts := access != noMounts
	c, err := fa.index.find(ref)
	if err != nil {
		return err
	}
	if withMounts {
		leave, err := visitFiles(ctx, fa.volumes, new(c.Record()), access == writing)
		if err != nil {
			return err
		}
		defer leave()
	}
	if err = c.lock(ctx); err != nil {
		return err
	}
	root, err := fa.runningFiles(ctx, c, withMounts)
	if errors.Is(err, os.ErrProcessDone) {
		defer c.unlock()
		root, err = fa.stoppedFiles(ctx, c, withMounts)
	} else {
		c.unlock()
	}
	if err != nil {
		return err
	}
	defer root.Close()
	if err = f(c, root); err != nil {
		return err
	}
	if c.isRemoved() {
		return errkind.Errorf(errdefs.ErrConflict, "container %s was removed while its files were copied", ref)
	}
	return fa.layers.CheckLayer(new(c.Record())) // a task may have finished and lost its layer during the copy
}

// runningFiles returns the files that a container's process sees, or [os.ErrProcessDone].
func (fa *fileAccess) runningFiles(ctx context.Context, c *instance, withMounts bool) (*rootfs.Root, error) {
	pid := c.Status().Pid
	ns, err := os.Open("/proc/" + strconv.Itoa(pid) + "/ns/mnt")
	hasEnded := errors.Is(err, fs.ErrNotExist) || err != nil && errdefs.IsConflict(fa.signals.unlessEnded(c, err))
	if hasEnded {
		return nil, os.ErrProcessDone
	}
	if err != nil {
		return nil, fmt.Errorf("open the container's mounts: %w", err)
	}
	defer ns.Close()
	if err = fa.procs.Signal(c.id, pid, 0); err != nil { // the number may be another process's by now
		return nil, err
	}
	return rootfs.OfNamespace(ctx, ns, withMounts)
}

// stoppedFiles mounts the files that a container would see after a start. The caller holds op.
func (fa *fileAccess) stoppedFiles(ctx context.Context, c *instance, withMounts bool) (*rootfs.Root, error) {
	if c.isRemoved() {
		return nil, errkind.Errorf(errdefs.ErrNotFound, "No such container: %s", c.id)
	}
	r := c.Record()
	if err := fa.layers.CheckLayer(&r); err != nil {
		return nil, err
	}
	return fa.layers.MountStopped(ctx, &r, withMounts)
}

func (fa *fileAccess) withOverlay(ctx context.Context, ref string, f func(*instance, rootfs.Overlay) error) error {
	return fa.withFiles(ctx, ref, noMounts, func(c *instance, root *rootfs.Root) error {
		r := c.Record()
		o, err := fa.layers.Overlay(ctx, &r)
		if err != nil {
			return err
		}
		o.Merged = root
		o.MountPoints = fileaccess.OwnMountPoints(&r)
		return f(c, o)
	})
}

// checkUser rejects a user that a running container does not have. If its files cannot be
// read now, the start of the process finds out.
func (fa *fileAccess) checkUser(ctx context.Context, c *instance, user string) (err error) {
	if user == "" {
		return nil
	}
	if root, openErr := fa.runningFiles(ctx, c, true); openErr == nil {
		defer root.Close()
		_, err = root.LookupOwner(user)
	}
	return err
}
