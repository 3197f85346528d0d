package appliance

import (
	"context"

	"skep/exec/builder"
)

func (n *node) openBuilder(ctx context.Context) error {
	n.builder = builder.Open(ctx, builder.Config{
		Dir: n.dir.Join("build"), Images: n.images, Puller: n.transfers, Containers: n.containers,
		Logger: n.logger.With("part", "build"),
	})
	return nil
}
