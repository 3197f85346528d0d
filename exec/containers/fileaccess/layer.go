package fileaccess

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"skep/exec/containers/launch"
	"skep/exec/containers/record"
	"skep/exec/images"
	"skep/exec/reexec"
	"skep/exec/rootfs"
	"skep/exec/runspec"
	"skep/store/errkind"
)

// Images finds the layers of an image.
type Images interface {
	Rootfs(ctx context.Context, ref string) (images.Rootfs, error)
}

// Opener gives access to the layers of containers.
type Opener struct {
	Dirs   record.Dirs
	Images Images
	Mounts *launch.Mounter
	Jobs   *launch.Builder
}

// Overlay returns the directories of a container. Those of its image stay while it exists.
func (op *Opener) Overlay(ctx context.Context, r *record.Container) (rootfs.Overlay, error) {
	image, err := op.Images.Rootfs(ctx, r.ImageID)
	image.Release()
	dir := op.Dirs.Dir(r.ID)
	return rootfs.Overlay{Upper: filepath.Join(dir, "upper"), Lower: image.Lower, Empty: op.Dirs.BottomLayer(r.ID)}, err
}

// MountStopped mounts the files that a container would see after a start. The container must not
// run or be mounted while they are open.
func (op *Opener) MountStopped(ctx context.Context, r *record.Container, withMounts bool) (*rootfs.Root, error) {
	o, err := op.Overlay(ctx, r)
	if err != nil {
		return nil, err
	}
	if !withMounts {
		return rootfs.MountLayers(ctx, slices.Concat([]string{o.Upper}, o.Lower), o.Empty)
	}
	in := op.Jobs.Input(r, "")
	binds, err := op.Mounts.ImageBinds(ctx, r, in)
	if err != nil {
		return nil, err
	}
	binds = append(binds, op.Mounts.Subpaths(r, in)...)
	spec, _, err := runspec.Generate(in)
	if err != nil {
		return nil, err
	}
	job := &reexec.Root{Binds: binds, Lower: slices.Concat(o.Lower, []string{o.Empty}), Upper: o.Upper, Work: filepath.Join(op.Dirs.Dir(r.ID), "work")}
	mounted, err := op.Mounts.PrepareVolumes(ctx, r, job)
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
			run := op.Dirs.RunDir(r.ID)
			if err := errors.Join(os.MkdirAll(run, 0o711), unix.Mount("tmpfs", run, "tmpfs", 0, "")); err != nil {
				return fmt.Errorf("prepare subpaths: %w", err)
			}
		}
		if err := job.Mount(spec.Root.Path); err != nil {
			return err
		}
		return rootfs.AddMounts(spec)
	})
}

// OwnMountPoints returns the mount points that the node adds to a container. They are not changes.
func OwnMountPoints(r *record.Container) []string {
	points := []string{"/proc", "/sys", "/dev", "/etc/hosts", "/etc/hostname", "/etc/resolv.conf"}
	if r.Host.Init != nil && *r.Host.Init {
		points = append(points, "/sbin/docker-init")
	}
	for _, file := range r.Extra.Files {
		points = append(points, file.Target)
	}
	return points
}

func invalid(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument, format, args...)
}
