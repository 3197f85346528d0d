package containers

import (
	"archive/tar"
	"context"
	"io"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"

	"skep/exec/rootfs"
)

// Export writes all files of a container as a tar, without those in its mounts.
func (e *Engine) Export(ctx context.Context, ref string, w io.Writer) error {
	return e.withFiles(ctx, ref, false, func(c *instance, root *rootfs.Root) error {
		e.publish(c, events.ActionExport)
		return rootfs.WriteTar(w, func(to rootfs.Sink) error {
			return root.Read(ctx, "/", ".", func(entry string) bool { return entry == "." }, func(h *tar.Header, content io.Reader) error {
				if h.Name = strings.TrimPrefix(h.Name, "./"); h.Typeflag == tar.TypeLink {
					h.Linkname = strings.TrimPrefix(h.Linkname, "./")
				}
				return to(h, content)
			})
		})
	})
}

// Changes returns the files of a container that differ from its image.
func (e *Engine) Changes(ctx context.Context, ref string) (changes []container.FilesystemChange, err error) {
	err = e.withOverlay(ctx, ref, func(_ *instance, o rootfs.Overlay) (failed error) {
		changes, failed = o.Changes(ctx)
		return failed
	})
	return changes, err
}

// Commit writes the changes of a container as the tar of a layer. The given mount points are
// left out, like those that every container has.
func (e *Engine) Commit(ctx context.Context, ref string, mountPoints []string, w io.Writer) error {
	return e.withOverlay(ctx, ref, func(c *instance, o rootfs.Overlay) error {
		o.MountPoints = append(o.MountPoints, mountPoints...)
		err := o.WriteLayer(ctx, w)
		if err == nil {
			e.publish(c, events.ActionCommit)
		}
		return err
	})
}

func (e *Engine) withOverlay(ctx context.Context, ref string, f func(*instance, rootfs.Overlay) error) error {
	return e.withFiles(ctx, ref, false, func(c *instance, root *rootfs.Root) error {
		r := c.rec()
		o, err := e.overlay(ctx, &r)
		if err != nil {
			return err
		}
		o.Merged = root
		o.MountPoints = []string{"/proc", "/sys", "/dev", "/etc/hosts", "/etc/hostname", "/etc/resolv.conf"}
		if r.Host.Init != nil && *r.Host.Init {
			o.MountPoints = append(o.MountPoints, "/sbin/docker-init")
		}
		for _, file := range r.Extra.Files {
			o.MountPoints = append(o.MountPoints, file.Target)
		}
		return f(c, o)
	})
}
