package apiclient

import (
	"context"
	"time"

	"github.com/docker/cli/cli/command"
)

// pollTimeout is longer than a server holds a request back. A machine that loses power closes no connection.
const pollTimeout = 30 * time.Second

// Poll is [Get] for a command that asks the swarm again and again. If the manager fails, the command's next requests
// go to another one of its context.
func Poll(ctx context.Context, docker command.Cli, path string, to any) error {
	limited, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	err := Get(limited, docker.Client(), path, to)
	if c, ok := docker.(interface{ Reconnect(context.Context) }); ok && err != nil && ctx.Err() == nil {
		c.Reconnect(ctx)
	}
	return err
}
