package volumecmd

import (
	"context"
	"errors"
	"net/url"
	"time"

	"github.com/docker/cli/cli"
	"github.com/spf13/cobra"

	"skep/admin/cli/api"
	"skep/admin/volumeview"
)

func (c commands) move() *cobra.Command {
	var rate string
	var detach, cancel bool
	cmd := &cobra.Command{
		Use:   "move [OPTIONS] VOLUME [NODE]",
		Short: "Move a volume of the swarm to another node, with its tasks",
		Long: `Move a volume of the swarm to another node, with its tasks.

The data is copied while the tasks run. Then they stop, the rest is sent, and they start on the new
node. Volumes that a task mounts together move together. Nothing is lost if the move fails.`,
		Args: cli.RequiresRangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case cancel && (len(args) > 1 || rate != ""):
				return errors.New("--cancel takes only the name of the volume")
			case cancel:
				return c.cancel(cmd.Context(), args[0])
			case len(args) < 2:
				return errors.New("name the node that the volume is to move to")
			}
			return c.runMove(cmd.Context(), args[0], volumeview.MoveRequest{Node: args[1], Rate: rate}, detach)
		},
	}
	cmd.Flags().StringVar(&rate, "rate", "", "The most to send in a second while the tasks run, such as 20MB")
	cmd.Flags().BoolVarP(&detach, "detach", "d", false, "Do not wait for the move to end")
	cmd.Flags().BoolVar(&cancel, "cancel", false, "End the move or restore that is under way")
	return cmd
}

func (c commands) cancel(ctx context.Context, name string) error {
	_, err := c.post(ctx, name, "cancel", struct{}{})
	if err == nil {
		c.say("Cancelled. Volume %s stays as it was.", name)
	}
	return err
}

func (c commands) runMove(ctx context.Context, name string, req volumeview.MoveRequest, detach bool) error {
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
		c.say("Volume %s is on its way to %s.", name, v.Move.To)
		return nil
	}
	return c.awaitHome(ctx, name, to.ID, 0)
}

func (c commands) promote() *cobra.Command {
	var node string
	var yes bool
	cmd := &cobra.Command{
		Use:   "promote [OPTIONS] VOLUME",
		Short: "Make a copy the home of a volume whose home is lost",
		Long: `Make a copy the home of a volume whose home is lost.

The command shows the age of the copy and asks, because what was written since then is not in it. If
the old home returns, its data is kept as a local volume. If two nodes claim to be the home, choose
one with --node.`,
		Args: cli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return c.runPromote(cmd.Context(), args[0], node, yes) },
	}
	cmd.Flags().StringVar(&node, "node", "", "The node with the copy (default: the one with the newest)")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "Do not ask")
	return cmd
}

func (c commands) runPromote(ctx context.Context, name, node string, yes bool) error {
	var ps volumeview.Promotions
	if err := c.get(ctx, api.Query(path(name, "promotions"), "node", node), &ps); err != nil {
		return err
	}
	for _, p := range ps.Copies {
		if p.Taken.IsZero() {
			c.say("Volume %s goes on with the data on %s. What other nodes have written is set aside.", p.Volume, p.Node)
			continue
		}
		c.say("The copy of volume %s on %s is %s old (%s). What was written since then is not in it.",
			p.Volume, p.Node, volumeview.Age(ps.Now, p.Taken), p.Taken.Local().Format(time.DateTime))
	}
	if err := c.confirm("Promote?", yes); err != nil {
		return err
	}
	v, err := c.post(ctx, name, "promote", ps)
	if err != nil {
		return err
	}
	return c.awaitHome(ctx, name, v.HomeID, 0)
}
