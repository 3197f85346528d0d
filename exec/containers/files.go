package containers

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"skep/exec/reexec"
	"skep/exec/rootfs"
	"skep/exec/runspec"
	"skep/store/errkind"
)

// withFiles calls f with the files of a container, with or without its mounts. A container that
// runs may end meanwhile. One that does not run is locked, because its writable layer must not
// be mounted twice.
func (e *Engine) withFiles(ctx context.Context, ref string, mounts bool, f func(*instance, *rootfs.Root) error) error {
	c, err := e.find(ref)
	if err != nil {
		return err
	}
	if err = c.lock(ctx); err != nil {
		return err
	}
	root, err := e.runningFiles(ctx, c, mounts)
	if errors.Is(err, os.ErrProcessDone) {
		defer c.unlock()
		root, err = e.stoppedFiles(ctx, c, mounts)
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
func (e *Engine) runningFiles(ctx context.Context, c *instance, mounts bool) (*rootfs.Root, error) {
	pid := c.status().Pid
	ns, err := os.Open("/proc/" + strconv.Itoa(pid) + "/ns/mnt")
	if errors.Is(err, fs.ErrNotExist) || err != nil && errdefs.IsConflict(e.unlessEnded(c, err)) {
		return nil, os.ErrProcessDone
	}
	if err != nil {
		return nil, fmt.Errorf("open the container's mounts: %w", err)
	}
	defer ns.Close()
	if err = e.signalProcess(c.id, pid, 0); err != nil { // the number may be another process's by now
		return nil, err
	}
	return rootfs.OfNamespace(ctx, ns, mounts)
}

// stoppedFiles mounts the files that a container would see after a start. The caller holds op.
func (e *Engine) stoppedFiles(ctx context.Context, c *instance, mounts bool) (*rootfs.Root, error) {
	if c.isRemoved() {
		return nil, errkind.Errorf(errdefs.ErrNotFound, "No such container: %s", c.id)
	}
	r := c.rec()
	o, err := e.overlay(ctx, &r)
	if err != nil {
		return nil, err
	}
	if !mounts {
		return rootfs.MountLayers(ctx, slices.Concat([]string{o.Upper}, o.Lower), o.Empty)
	}
	in := e.input(&r, "")
	binds := e.subpaths(&r, in)
	spec, _, err := runspec.Generate(in)
	if err != nil {
		return nil, err
	}
	job := &reexec.Root{Binds: binds, Lower: slices.Concat(o.Lower, []string{o.Empty}), Upper: o.Upper, Work: filepath.Join(e.dir(r.ID), "work")}
	mounted, err := e.prepareVolumes(ctx, &r, job)
	defer mounted()
	if err != nil {
		return nil, err
	}
	for i, v := range job.Volumes {
		if v.Type == "tmpfs" && len(v.Users) == 0 { // what is written would be lost at once
			job.Volumes[i].Flags |= unix.MS_RDONLY
		}
	}
	return rootfs.Mount(ctx, spec.Root.Path, func() error {
		if len(binds) > 0 { // their mount points are not to stay in the run directory
			run := e.runDir(r.ID)
			if failed := errors.Join(os.MkdirAll(run, 0o711), unix.Mount("tmpfs", run, "tmpfs", 0, "")); failed != nil {
				return fmt.Errorf("prepare subpaths: %w", failed)
			}
		}
		if failed := job.Mount(spec.Root.Path); failed != nil {
			return failed
		}
		return rootfs.AddMounts(spec)
	})
}

// overlay returns the directories of a container. Those of its image stay while it exists.
func (e *Engine) overlay(ctx context.Context, r *record) (rootfs.Overlay, error) {
	image, err := e.cfg.Images.Rootfs(ctx, r.ImageID)
	image.Release()
	dir := e.dir(r.ID)
	return rootfs.Overlay{Upper: filepath.Join(dir, "upper"), Lower: image.Lower, Empty: e.bottomLayer(r.ID)}, err
}
