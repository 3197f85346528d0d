package volumecmd

import (
	"maps"
	"slices"

	"github.com/docker/cli/cli"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
)

func (c commands) defaults() *cobra.Command {
	var pairs, remove []string
	cmd := &cobra.Command{
		Use:   "defaults [OPTIONS]",
		Short: "Show or change the default options of all swarm volumes",
		Long: `Show or change the default options of all swarm volumes.

They apply to existing and new volumes, except those that a service has for each slot. A volume's
own option wins. Setting one raises the swarm's format level to 7, which rules out a downgrade to 1.2.0.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			options, err := parseOptions(pairs)
			if err != nil {
				return err
			}
			var now api.VolumeDefaults
			if len(pairs)+len(remove) == 0 {
				err = apiclient.Get(cmd.Context(), c.docker.Client(), api.VolumeDefaultsPath, &now)
			} else {
				err = apiclient.Post(cmd.Context(), c.docker.Client(), api.VolumeDefaultsPath, api.VolumeUpdateRequest{Set: options, Remove: remove}, &now)
			}
			if err != nil {
				return apiclient.IfNoRoute(err, "the server has no default options for volumes: it needs a newer version of Skep")
			}
			for _, key := range slices.Sorted(maps.Keys(now.Options)) {
				c.say("%s=%s", key, now.Options[key])
			}
			if len(now.Options) == 0 {
				c.say("The swarm has no default options, so the built-in ones apply.")
			}
			return nil
		},
	}
	optionsFlag(cmd, &pairs)
	cmd.Flags().StringSliceVar(&remove, "rm", nil, "Remove a default, so that the built-in one applies")
	return cmd
}
