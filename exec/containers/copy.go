package containers

import (
	"context"
	"io"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"

	"skep/exec/containers/fileaccess"
	"skep/exec/rootfs"
)

// StatPath describes a file of a container. A link at the end of the path is followed only if
// "/" or "/." comes after it.
func (fa *fileAccess) StatPath(ctx context.Context, ref, name string) (stat container.PathStat, err error) {
	err = fa.withFiles(ctx, ref, reading, func(_ *instance, root *rootfs.Root) (err error) {
		stat, err = fileaccess.StatPath(root, ref, name)
		return err
	})
	return stat, err
}

// CopyFrom writes a file or directory of a container as a tar, to the writer that begin returns.
func (fa *fileAccess) CopyFrom(ctx context.Context, ref, name string, begin func(container.PathStat) io.Writer) error {
	return fa.withFiles(ctx, ref, reading, func(c *instance, root *rootfs.Root) error {
		stat, err := fileaccess.StatPath(root, ref, name)
		if err != nil {
			return err
		}
		fa.events.Container(c, events.ActionArchivePath)
		return rootfs.WriteTar(begin(stat), func(to rootfs.Sink) error {
			return root.Read(ctx, fileaccess.CopyPath(name), stat.Name, nil, to)
		})
	})
}

// CopyTo unpacks a tar in a directory of a container. With asUser the files belong to the
// container's user, if it has one. keepKinds is that of [rootfs.WriteOptions].
func (fa *fileAccess) CopyTo(ctx context.Context, ref, dir string, asUser, keepKinds bool, archive io.Reader) error {
	return fa.withFiles(ctx, ref, writing, func(c *instance, root *rootfs.Root) error {
		defer c.layer.Store(nil)
		err := fileaccess.Extract(ctx, root, new(c.Record()), ref, dir, asUser, keepKinds, archive)
		if err == nil {
			fa.events.Container(c, events.ActionExtractToDir)
		}
		return err
	})
}
