package appliance

import (
	"context"

	"skep/exec/build"
)

func (n *node) openBuilder(ctx context.Context) error {
	n.builder = build.Open(ctx, build.Config{
		Dir: n.dir.join("build"), Images: n.images, Containers: n.containers, Logger: n.logger.With("part", "build"),
	})
	return nil
}
