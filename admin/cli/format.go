package cli

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"slices"
	"text/tabwriter"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
	"skep/store/object"
)

func swarmLevelCommand(docker command.Cli) *cobra.Command {
	var raise bool
	cmd := &cobra.Command{
		Use:   "level [OPTIONS]",
		Short: "Show the format level (version) of the swarm's stored state, and the level that each node supports",
		Long: "Show the format level (version) of the swarm's stored state, and the level that each node supports.\n\n" +
			"The format level is the version of the swarm's stored state. A manager can be downgraded to an older version of Skep only if that version supports the swarm's level. " +
			"The level is raised when a feature needs it, a week after all managers were updated, or with --raise.",
		Args: dockercli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if raise {
				if err := apiclient.Call(cmd.Context(), docker.Client(), http.MethodPost, "/skep/format/raise", nil); err != nil {
					return err
				}
			}
			var status object.FormatStatus
			if err := apiclient.Get(cmd.Context(), docker.Client(), "/skep/format", &status); err != nil {
				return err
			}
			return printLevels(docker.Out(), status)
		},
	}
	cmd.Flags().BoolVar(&raise, "raise", false, "Raise the swarm's format level now. This cannot be undone")
	return cmd
}

func printLevels(out io.Writer, status object.FormatStatus) error {
	slices.SortFunc(status.Nodes, func(a, b object.NodeFormat) int { return cmp.Compare(a.Name, b.Name) })
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	fmt.Fprintf(w, "The swarm has format level %d. This manager supports level %d.\n\nNODE\tROLE\tVERSION\tLEVEL\n", status.Level, status.Highest)
	for _, n := range status.Nodes {
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\n", apiclient.Printable(n.Name), n.Role, apiclient.Printable(n.Version), n.Level)
	}
	return w.Flush()
}
