package containers

import (
	"context"

	"github.com/moby/moby/api/types/mount"

	"skep/exec/containers/record"
	"skep/exec/images"
)

// mountedImages has the images of a new container's mounts, by the names in its request.
type mountedImages map[string]images.Rootfs

// leaseImages finds the images that mounts name. The caller releases them, also after an error.
func (la *launcher) leaseImages(ctx context.Context, mounts []mount.Mount) (mountedImages, error) {
	all := mountedImages{}
	for _, m := range mounts {
		if _, has := all[m.Source]; has || m.Type != mount.TypeImage {
			continue
		}
		image, err := la.images.Rootfs(ctx, m.Source)
		if err != nil {
			return all, err
		}
		all[m.Source] = image
		if err = la.admit(ctx, m.Source, image.ID); err != nil {
			return all, err
		}
	}
	return all, nil
}

func (all mountedImages) release() {
	for _, image := range all {
		image.Release()
	}
}

// pin gives the mounts the IDs of their images. Those from --volumes-from have theirs already.
func (all mountedImages) pin(mounts []record.Mount) {
	for i, m := range mounts {
		if m.Point.Type == mount.TypeImage && m.ImageID == "" {
			mounts[i].ImageID = all[m.Point.Name].ID
		}
	}
}

// admitAll refuses a container if the node does not trust its image, or one that it mounts.
func (la *launcher) admitAll(ctx context.Context, r *record.Container) error {
	for name, id := range r.Images() {
		if err := la.admit(ctx, name, id); err != nil {
			return err
		}
	}
	return nil
}
