package tasks

import (
	"context"
	"time"

	"github.com/moby/moby/api/types/container"

	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/pace"
)

// clientPoll is the interval of checks whether the client of a run has come.
const clientPoll = 10 * time.Millisecond

// adaptToRun makes the container of "skep stack run" like one of "docker run -i".
func adaptToRun(rev *object.Revision, req container.CreateRequest) {
	if labelspec.IsRun(rev.Service) {
		req.StdinOnce = true
		req.HostConfig.ConsoleSize = labelspec.SizeOf(rev.Service)
	}
}

// awaitClient holds the start of a run's container until a client is attached, so that no output is
// lost. If none comes, the leader removes the run.
func (c *Controller) awaitClient(ctx context.Context) error {
	for labelspec.IsRun(c.a.Revision.Service) && !c.x.IsAwaited(c.name) {
		if err := pace.Pause(ctx, clientPoll); err != nil {
			return err
		}
	}
	return nil
}
