package volumecmd

import (
	"context"
	"errors"
	"time"

	"github.com/docker/cli/cli"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
)

type promoteOptions struct {
	node, data string
	empty, yes bool
}

func (c commands) promote() *cobra.Command {
	var o promoteOptions
	cmd := &cobra.Command{
		Use:   "promote [OPTIONS] VOLUME",
		Short: "Choose the data with which a volume goes on",
		Long: `Choose the data with which a volume goes on.

Use it when the home is lost or has come back with older data, or when a node has the data of a
former swarm. The command proposes the newest data, shows its age and asks. With --data it takes any
of the data that skep volume ls --all shows. The data that it replaces is kept as a local volume.`,
		Args: cli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case o.empty && (o.node != "" || o.data != ""):
				return errors.New("--empty takes no data, so it cannot be used with --node or --data")
			case o.empty:
				return c.startEmpty(cmd.Context(), args[0], o.yes)
			}
			return c.runPromote(cmd.Context(), args[0], o)
		},
	}
	cmd.Flags().StringVar(&o.node, "node", "", "The node with the data (default: the one with the newest)")
	cmd.Flags().StringVar(&o.data, "data", "", "The ID of the data, from skep volume ls --all")
	cmd.Flags().BoolVar(&o.empty, "empty", false, "Let a new volume start empty, and keep the earlier data aside")
	cmd.Flags().BoolVarP(&o.yes, "yes", "y", false, "Do not ask")
	return cmd
}

func (c commands) startEmpty(ctx context.Context, name string, yes bool) error {
	c.say("If volume %s is new, it will start empty. The data of earlier volumes of that name is kept.", name)
	if err := c.confirm("Start empty?", yes); err != nil {
		return err
	}
	_, err := c.post(ctx, name, "promote", api.Promotions{Empty: true})
	return err
}

func (c commands) runPromote(ctx context.Context, name string, o promoteOptions) error {
	var ps api.Promotions
	if err := c.get(ctx, apiclient.Query(path(name, "promotions"), "node", o.node, "data", o.data), &ps); err != nil {
		return err
	}
	if o.data != "" && !ps.Replace {
		return errors.New("this manager runs an earlier version, which has no --data: update it, or ask another")
	}
	for _, p := range ps.Copies {
		c.explainPromotion(ps.Now, p)
	}
	if len(ps.Copies) > 0 && ps.Copies[0].Unreached != "" {
		c.say("If %s is only cut off, its task still answers and writes there. Switch that machine off first.", ps.Copies[0].Unreached)
	}
	if err := c.confirm("Promote?", o.yes); err != nil {
		return err
	}
	v, err := c.post(ctx, name, "promote", ps)
	if err != nil {
		return err
	}
	return c.awaitHome(ctx, name, v.HomeID, 0)
}

// explainPromotion says what a volume gets, and what it does not.
func (c commands) explainPromotion(now time.Time, p api.Promotion) {
	switch {
	case p.Stays:
		c.say("Volume %s goes on with the data on %s. Other data that it lacks is set aside.", p.Volume, p.Node)
	case !p.Taken.IsZero():
		c.say("The copy of volume %s on %s is %s old (%s). What was written since then is not in it.",
			p.Volume, p.Node, api.Age(now, p.Taken), p.Taken.Local().Format(time.DateTime))
	case p.Data == nil:
		c.say("Volume %s goes on with the data on %s. What other nodes have written is set aside.", p.Volume, p.Node)
	default:
		c.say("Volume %s goes on with the data on %s (%s). What other nodes have written is set aside.", p.Volume, p.Node, summary(now, *p.Data))
	}
	for _, o := range p.Others {
		if !o.Recorded {
			c.say("  Not chosen: %s on %s (%s).", o.ID, o.Node, summary(now, o))
		} else if !o.Taken.IsZero() {
			c.say("  %s does not answer, and has a copy that is %s old.", o.Node, api.Age(now, o.Taken))
		}
	}
}

func summary(now time.Time, p api.Piece) string {
	if p.LastWrite.IsZero() {
		return string(p.Kind)
	}
	return string(p.Kind) + ", " + size(p.Size) + ", last written " + api.Age(now, p.LastWrite) + " ago"
}

// offerNewer tells a user who is about to restore a backup that a promotion would give newer data.
func (c commands) offerNewer(ctx context.Context, name string, backup time.Time) {
	var ps api.Promotions
	if err := c.get(ctx, path(name, "promotions"), &ps); err != nil || len(ps.Copies) == 0 {
		return // the volume works, or no node has data of it
	}
	p := ps.Copies[0]
	if p.Data != nil && !p.Stays && p.Data.LastWrite.After(backup) {
		c.say("%s has data that was written after this backup (%s). To take that instead: skep volume promote %s", p.Node, summary(ps.Now, *p.Data), name)
	}
}
