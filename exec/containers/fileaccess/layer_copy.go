package fileaccess

import (
	"archive/tar"
	"context"
	"errors"
	"io"
	"io/fs"
	"path"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"golang.org/x/sys/unix"

	"skep/exec/containers/record"
	"skep/exec/rootfs"
	"skep/store/errkind"
)

// whyReadOnly explains why a path cannot be written. Clients know the texts with "marked".
func whyReadOnly(r *record.Container, name string) string {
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
			why = "the path is in a read-only mount, or in a tmpfs of a stopped container; for a tmpfs, start the container first"
		}
	}
	return why
}

// CopyPath makes a path absolute and clean, but keeps "/" or "/." at its end.
func CopyPath(name string) string {
	clean := path.Join("/", name)
	switch {
	case path.Base(name) == ".":
		return clean + "/."
	case strings.HasSuffix(name, "/"):
		return clean + "/"
	}
	return clean
}

// StatPath describes a file of the container that the client calls ref.
func StatPath(root *rootfs.Root, ref, name string) (container.PathStat, error) {
	at := CopyPath(name)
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

// Export writes all files below root as a tar, with names that do not begin with "./".
func Export(ctx context.Context, root *rootfs.Root, w io.Writer) error {
	return rootfs.WriteTar(w, func(to rootfs.Sink) error {
		return root.Read(ctx, "/", ".", func(entry string) bool { return entry == "." }, func(h *tar.Header, content io.Reader) error {
			if h.Name = strings.TrimPrefix(h.Name, "./"); h.Typeflag == tar.TypeLink {
				h.Linkname = strings.TrimPrefix(h.Linkname, "./")
			}
			return to(h, content)
		})
	})
}

// Extract unpacks a tar in a directory of the container r, which the client calls ref. With asUser
// the files belong to the container's user, if it has one.
func Extract(ctx context.Context, root *rootfs.Root, r *record.Container, ref, dir string, asUser, keepKinds bool, archive io.Reader) error {
	fi, err := root.Stat(path.Join("/", dir))
	if err != nil {
		return pathError(err, ref, dir)
	}
	if !fi.IsDir() {
		return invalid("extraction point is not a directory")
	}
	o := rootfs.WriteOptions{KeepKinds: keepKinds}
	if asUser && r.Config.User != "" {
		if o.Owner, err = root.LookupOwner(r.Config.User); err != nil {
			return err
		}
	}
	err = root.Write(dir, o, func(to rootfs.Sink) error { return rootfs.ReadTar(ctx, archive, to) })
	if at, ok := errors.AsType[*fs.PathError](err); ok && errors.Is(err, unix.EROFS) {
		return invalid("cannot write %s: %s", at.Path, whyReadOnly(r, at.Path))
	}
	return err
}
