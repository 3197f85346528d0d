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
		Short: "Create a volume from an earlier state of a volume, or from its replaced data",
		Long: `Create a volume from an earlier state of a volume, or from its replaced data.

Run 'skep volume ls --all' to find the ID. The new volume is created on the node that has the data,
and has no options. The original volume and its tasks are not changed.`,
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
