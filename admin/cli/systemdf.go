package cli

import (
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/docker/cli/cli/command"
	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
)

// addWholeDisk makes "system df" go on with a table that adds up to the disk. Docker's has no rows for logs, for the
// swarm's state, or for files outside of Skep.
func addWholeDisk(cmd *cobra.Command, docker command.Cli) {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := run(cmd, args); err != nil || cmd.Flags().Changed("format") {
			return err
		}
		var disks []api.DiskUsage
		_ = apiclient.Get(cmd.Context(), docker.Client(), api.DiskUsagePath, &disks) // a Docker server has no such route
		return printDisks(docker.Out(), disks)
	}
}

func printDisks(w io.Writer, disks []api.DiskUsage) error {
	size := func(bytes int64) string { return units.HumanSize(float64(bytes)) }
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	for _, d := range disks {
		fmt.Fprintf(table, "\nThe disk of %s has %s:\n", apiclient.Printable(d.Path), size(d.Size))
		for _, p := range d.Parts {
			what := apiclient.Printable(p.What)
			if p.Spare > 0 {
				what += fmt.Sprintf(" (Skep deletes %s of that when it needs the space)", size(p.Spare))
			}
			fmt.Fprintf(table, "  %s\t%s\n", size(p.Size), what)
		}
		fmt.Fprintf(table, "  %s\tfree (builds, pulls and volume copies leave %s free for tasks)\n", size(d.Free), size(d.Reserve))
	}
	return table.Flush()
}
