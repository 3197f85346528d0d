package tasks

import (
	"context"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"

	"skep/store/labelspec"
)

// StopAll stops the containers of all tasks at the same time, each with its stop signal and grace period, and removes
// them. It is for a node that leaves its swarm. Their anonymous volumes stay, because no other node has that data.
func (x *Executor) StopAll(ctx context.Context) error {
	list, err := x.Containers.List(ctx, true, false)
	if err != nil {
		return err
	}
	var all errgroup.Group
	for _, c := range list {
		if labelspec.TaskOf(c.Labels, c.Names...) == "" {
			continue
		}
		all.Go(func() error {
			err := x.Containers.Stop(ctx, c.ID, "", nil)
			if err == nil || errdefs.IsNotModified(err) {
				err = x.Containers.Remove(ctx, c.ID, true, false)
			}
			if errdefs.IsNotFound(err) {
				return nil
			}
			return err
		})
	}
	return all.Wait()
}
