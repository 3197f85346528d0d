package tasks

import (
	"context"
	"fmt"

	"github.com/distribution/reference"

	"skep/store/object"
)

// pullMounted pulls the images that the task mounts.
func (c *Controller) pullMounted(ctx context.Context) error {
	spec := &c.a.Revision.Spec
	for _, image := range object.MountedImages(spec) {
		auth := c.a.Revision.Auth
		if registryOf(image) != registryOf(object.ImageOf(spec)) {
			auth = nil // a service has one login, which no other registry may see
		}
		if _, err := c.pull(ctx, image, auth); err != nil {
			return fmt.Errorf("mount of type image: %w", err)
		}
	}
	return nil
}

func registryOf(image string) string {
	named, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return ""
	}
	return reference.Domain(named)
}
