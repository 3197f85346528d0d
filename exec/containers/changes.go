package containers

import (
	"context"
	"io"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"

	"skep/exec/containers/fileaccess"
	"skep/exec/rootfs"
)

// Export writes all files of a container as a tar, without those in its mounts.
func (fa *fileAccess) Export(ctx context.Context, ref string, w io.Writer) error {
	return fa.withFiles(ctx, ref, noMounts, func(c *instance, root *rootfs.Root) error {
		fa.events.Container(c, events.ActionExport)
		return fileaccess.Export(ctx, root, w)
	})
}

// Changes returns the files of a container that differ from its image.
func (fa *fileAccess) Changes(ctx context.Context, ref string) (changes []container.FilesystemChange, err error) {
	err = fa.withOverlay(ctx, ref, func(_ *instance, o rootfs.Overlay) (err error) {
		changes, err = o.Changes(ctx)
		return err
	})
	return changes, err
}

// Commit writes the changes of a container as the tar of a layer. The given mount points are
// left out, like those that every container has.
func (fa *fileAccess) Commit(ctx context.Context, ref string, mountPoints []string, w io.Writer) error {
	return fa.withOverlay(ctx, ref, func(c *instance, o rootfs.Overlay) error {
		o.MountPoints = append(o.MountPoints, mountPoints...)
		err := o.WriteLayer(ctx, w)
		if err == nil {
			fa.events.Container(c, events.ActionCommit)
		}
		return err
	})
}
