package volumecmd

import (
	"net/url"

	"github.com/docker/cli/cli"
	"github.com/spf13/cobra"

	"skep/admin/api"
)

func (c commands) clone() *cobra.Command {
	return &cobra.Command{
		Use:   "clone VOLUME ID NEW_VOLUME",
		Short: "Make a new volume from an earlier state, or from data that was set aside",
		Long: `Make a new volume from an earlier state, or from data that was set aside.

skep volume ls --all shows the IDs. The new volume is on the node that has the data, and has no
options. The original volume and its tasks are not changed.`,
		Args: cli.ExactArgs(3),
		RunE: func(cmd *cobra.Command, args []string) error {
			v, err := c.post(cmd.Context(), args[0], "data/"+url.PathEscape(args[1])+"/clone", api.CloneRequest{Name: args[2]})
			if err != nil {
				return err
			}
			const epochBefore = 0 // the volume is new
			return c.awaitHome(cmd.Context(), v.Name, v.HomeID, epochBefore)
		},
	}
}
