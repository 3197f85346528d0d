package launch

import (
	"context"
	"fmt"
	"path"
	"strconv"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"skep/exec/containers/record"
	"skep/exec/images"
	"skep/exec/reexec"
	"skep/exec/runspec"
)

// Images finds the layers of an image.
type Images interface {
	Rootfs(ctx context.Context, ref string) (images.Rootfs, error)
}

// imageMount returns a mount of type image, without the image's ID. It is always read-only, as in Docker.
func (mt *Mounter) imageMount(m *mount.Mount) record.Mount {
	p := record.Mount{
		Point: container.MountPoint{Type: mount.TypeImage, Name: m.Source, Destination: path.Clean(m.Target)},
		// Each start replaces the source. It does not exist, so a version without such mounts fails to start the container.
		Mount: runspec.Mount{Source: mt.Dirs.RunDir("image"), Target: m.Target, ReadOnly: true},
	}
	if m.ImageOptions != nil {
		p.Subpath = m.ImageOptions.Subpath
	}
	return p
}

// ImageBinds has the creator mount the images among a container's mounts. Their layers stay while the container exists.
func (mt *Mounter) ImageBinds(ctx context.Context, r *record.Container, in *runspec.Input) (binds []reexec.Bind, _ error) {
	for i, p := range r.Mounts {
		if p.ImageID == "" {
			continue
		}
		image, err := mt.Images.Rootfs(ctx, p.ImageID)
		if err != nil {
			return nil, fmt.Errorf("mount image %s: %w", p.Point.Name, err)
		}
		image.Release()
		at := mt.Dirs.StagingPath(r.ID, strconv.Itoa(i))
		in.Paths.Mounts[i].Source = at
		binds = append(binds, reexec.Bind{Source: at + "-image", Image: p.Point.Name, Layers: image.Lower, Subpath: p.Subpath, At: at})
	}
	return binds, nil
}
