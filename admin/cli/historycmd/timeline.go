package historycmd

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
)

// TimelineCommand returns "skep timeline".
func TimelineCommand(docker command.Cli) *cobra.Command {
	var o options
	var kinds []string
	var limit int
	cmd := &cobra.Command{
		Use:   "timeline [OPTIONS] [NAME]",
		Short: "Show past releases, crashes, reboots, backups and problems",
		Long: "Show past releases, crashes, reboots, backups and problems.\n\n" +
			"Nodes keep their events for 14 days. NAME selects the events of one service, stack, container or volume.",
		Args: dockercli.RequiresMaxArgs(1),

		RunE: func(cmd *cobra.Command, args []string) error {
			now := time.Now()
			pairs, err := o.parse(args, now)
			if err != nil {
				return err
			}
			var t api.Timeline
			if err = get(cmd.Context(), docker, api.TimelinePath, append(pairs, "kind", strings.Join(kinds, ","), "limit", strconv.Itoa(limit)), &t); err != nil {
				return err
			}
			if o.format == "json" {
				return printJSON(docker.Out(), t)
			}
			c := clockFor(t.Since, now)
			printEvents(docker.Out(), c, t, "increase '--limit', or choose a shorter period")
			printGaps(docker.Out(), c, t.Gaps, t.OnlyNode)
			return nil
		},
	}
	o.addFlags(cmd)
	cmd.Flags().StringSliceVar(&kinds, "kind", nil,
		"Only these kinds: release, crash, oom, reboot, start, node, election, failover, backup, job, deletion, problem or resolved")
	cmd.Flags().IntVarP(&limit, "limit", "n", 500, "Show at most this many of the newest events")
	return cmd
}

// printEvents prints a table. forMore says how to see the events that were left out.
func printEvents(out io.Writer, c clock, t api.Timeline, forMore string) {
	if len(t.Events) == 0 {
		fmt.Fprintf(out, "No events from %s to %s.\n", c.minute(t.Since), c.minute(t.Until))
		return
	}
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	printRow(w, "TIME", "EVENT", "NODE", "WHAT HAPPENED")
	for _, e := range t.Events {
		text := e.Text
		switch {
		case e.Count > 1:
			text += fmt.Sprintf(" (%d times, until %s)", e.Count, c.second(e.End))
		case !e.End.IsZero():
			text += fmt.Sprintf(" (until %s)", c.second(e.End))
		}
		printRow(w, c.second(e.Time), string(e.Kind), e.Node, text)
	}
	_ = w.Flush() // fails only if the output is closed
	if t.Omitted > 0 {
		fmt.Fprintf(out, "%d earlier events are not shown: %s.\n", t.Omitted, forMore)
	}
}

// printRow prints cells that may have come from other nodes or users.
func printRow(w io.Writer, cells ...string) {
	for i, cell := range cells {
		cells[i] = apiclient.Printable(strings.NewReplacer("\n", " ", "\t", " ").Replace(cell))
	}
	fmt.Fprintln(w, strings.Join(cells, "\t"))
}
