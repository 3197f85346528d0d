package volumecmd

import (
	"context"
	"errors"
	"net/url"

	"github.com/docker/cli/cli"
	"github.com/spf13/cobra"

	"skep/admin/api"
)

func (c commands) move() *cobra.Command {
	var rate string
	var detach, cancel, force bool
	cmd := &cobra.Command{
		Use:   "move [OPTIONS] VOLUME [NODE]",
		Short: "Move a swarm volume to another node, with its tasks",
		Long: `Move a swarm volume to another node, with its tasks.

The data is copied while the tasks run. Then they stop, the rest is sent, and they start on the new
node. Volumes that a task mounts together move together. If the move fails, or the tasks do not start
on the new node, they run on the old one again, and nothing is lost.`,
		Args: cli.RequiresRangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case cancel && (len(args) > 1 || rate != "" || force):
				return errors.New("--cancel accepts only the name of the volume")
			case cancel:
				return c.cancel(cmd.Context(), args[0])
			case len(args) < 2:
				return errors.New("specify the node to move the volume to")
			}
			return c.runMove(cmd.Context(), args[0], api.MoveRequest{Node: args[1], Rate: rate, Force: force}, detach)
		},
	}
	cmd.Flags().StringVar(&rate, "rate", "", "Maximum bytes per second to send while the tasks run, such as 20MB")
	cmd.Flags().BoolVarP(&detach, "detach", "d", false, "Do not wait for the move to finish")
	cmd.Flags().BoolVar(&force, "force", false, "Move even if the tasks leave local volumes or bind mounts behind")
	cmd.Flags().BoolVar(&cancel, "cancel", false, "Cancel the move or restore that is in progress")
	return cmd
}

func (c commands) cancel(ctx context.Context, name string) error {
	_, err := c.post(ctx, name, "cancel", struct{}{})
	if err == nil {
		c.say("Cancelled. Volume %s stays as it was.", name)
	}
	return err
}

func (c commands) runMove(ctx context.Context, name string, req api.MoveRequest, detach bool) error {
	var to struct{ ID string }
	if err := c.get(ctx, "/nodes/"+url.PathEscape(req.Node), &to); err != nil {
		return err
	}
	req.Node = to.ID
	v, err := c.post(ctx, name, "move", req)
	switch {
	case err != nil:
		return err
	case detach && v.Move != nil:
		c.say("Volume %s is moving to %s in the background.", name, v.Move.To)
		return nil
	}
	return c.awaitHome(ctx, name, to.ID, 0)
}
