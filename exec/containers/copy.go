package containers

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"path"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"
	"golang.org/x/sys/unix"

	"skep/exec/rootfs"
	"skep/store/errkind"
)

// StatPath describes a file of a container. A link at the end of the path is followed only if
// "/" or "/." comes after it.
func (e *Engine) StatPath(ctx context.Context, ref, name string) (stat container.PathStat, err error) {
	err = e.withFiles(ctx, ref, true, func(_ *instance, root *rootfs.Root) (failed error) {
		stat, failed = statPath(root, ref, name)
		return failed
	})
	return stat, err
}

// CopyFrom writes a file or directory of a container as a tar, to the writer that begin returns.
func (e *Engine) CopyFrom(ctx context.Context, ref, name string, begin func(container.PathStat) io.Writer) error {
	return e.withFiles(ctx, ref, true, func(c *instance, root *rootfs.Root) error {
		stat, err := statPath(root, ref, name)
		if err != nil {
			return err
		}
		e.publish(c, events.ActionArchivePath)
		return rootfs.WriteTar(begin(stat), func(to rootfs.Sink) error {
			return root.Read(ctx, copyPath(name), stat.Name, nil, to)
		})
	})
}

// CopyTo unpacks a tar in a directory of a container. With asUser the files belong to the
// container's user, if it has one. keepKinds is that of [rootfs.WriteOptions].
func (e *Engine) CopyTo(ctx context.Context, ref, dir string, asUser, keepKinds bool, archive io.Reader) error {
	return e.withFiles(ctx, ref, true, func(c *instance, root *rootfs.Root) error {
		fi, err := root.Stat(path.Join("/", dir))
		if err != nil {
			return pathError(err, ref, dir)
		}
		if !fi.IsDir() {
			return invalid("extraction point is not a directory")
		}
		r, o := c.rec(), rootfs.WriteOptions{KeepKinds: keepKinds}
		if asUser && r.Config.User != "" {
			if o.Owner, err = root.LookupOwner(r.Config.User); err != nil {
				return err
			}
		}
		err = root.Write(dir, o, func(to rootfs.Sink) error { return rootfs.ReadTar(ctx, archive, to) })
		if at, ok := errors.AsType[*fs.PathError](err); ok && errors.Is(err, unix.EROFS) {
			return invalid("cannot write %s: %s", at.Path, r.whyReadOnly(at.Path))
		}
		if err == nil {
			e.publish(c, events.ActionExtractToDir)
		}
		return err
	})
}

// whyReadOnly explains why a path cannot be written. Clients know the texts with "marked".
func (r *record) whyReadOnly(name string) string {
	why, longest := "it is in a read-only mount", ""
	if r.Host.ReadonlyRootfs {
		why = "container rootfs is marked read-only"
	}
	for _, p := range r.Mounts {
		target := path.Clean(p.Mount.Target) + "/"
		if !strings.HasPrefix(name+"/", target) || len(target) < len(longest) {
			continue
		}
		why, longest = "mounted volume is marked read-only", target
		if !p.Mount.ReadOnly {
			why = "its mount is read-only, or a tmpfs of a container that does not run; then start it first"
		}
	}
	return why
}

// copyPath makes a path absolute and clean, but keeps "/" or "/." at its end.
func copyPath(name string) string {
	clean := path.Join("/", name)
	switch {
	case path.Base(name) == ".":
		return clean + "/."
	case strings.HasSuffix(name, "/"):
		return clean + "/"
	}
	return clean
}

func statPath(root *rootfs.Root, ref, name string) (container.PathStat, error) {
	at := copyPath(name)
	fi, err := root.Lstat(at)
	if err != nil {
		return container.PathStat{}, pathError(err, ref, name)
	}
	stat := container.PathStat{Name: path.Base(at), Size: fi.Size(), Mode: fi.Mode(), Mtime: fi.ModTime()}
	if fi.Mode()&fs.ModeSymlink != 0 {
		stat.LinkTarget, err = root.Resolve(at)
	}
	return stat, pathError(err, ref, name)
}

// pathError gives the error of a user's path its kind.
func pathError(err error, ref, name string) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return errkind.Errorf(errdefs.ErrNotFound, "Could not find the file %s in container %s", name, ref)
	case errors.Is(err, unix.ENOTDIR), errors.Is(err, unix.ELOOP), errors.Is(err, unix.ENAMETOOLONG), errors.Is(err, unix.EINVAL):
		return invalid("%w", err)
	}
	return err
}
