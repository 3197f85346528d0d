package tasks

import (
	"context"
	"time"

	"github.com/moby/moby/api/types/container"

	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/pace"
)

// "skep stack run" runs one command with a service's configuration, as "docker compose run" does. Such a run is a job
// with a single task, to whose container the user's client attaches. This file has the two ways in which that task
// differs from others.

// clientPoll is how often we check whether the client of a run has attached.
const clientPoll = 10 * time.Millisecond

func hasClient(rev *object.Revision) bool {
	return labelspec.IsRun(rev.Service) && !labelspec.IsTrial(rev.Service)
}

// adaptToRun makes the container of "skep stack run" like one of "docker run -i".
func adaptToRun(rev *object.Revision, req container.CreateRequest) {
	if hasClient(rev) {
		req.StdinOnce = true
		req.HostConfig.ConsoleSize = labelspec.SizeOf(rev.Service)
	}
}

// awaitClient holds the start of a run's container until a client is attached, so that no output is
// lost. If none comes, the leader removes the run.
func (c *Controller) awaitClient(ctx context.Context) error {
	for hasClient(c.a.Revision) && !c.x.IsAwaited(c.name) {
		if err := pace.Pause(ctx, clientPoll); err != nil {
			return err
		}
	}
	return nil
}
