package volumecmd

import (
	"errors"
	"fmt"

	"github.com/docker/cli/cli"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
)

func (c commands) adopt() *cobra.Command {
	var node string
	var pairs []string
	cmd := &cobra.Command{
		Use:   "adopt [OPTIONS] VOLUME --node NODE",
		Short: "Convert a node's local volume into a swarm volume",
		Long: `Convert a node's local volume into a swarm volume.

The data stays where it is, and the node becomes the volume's home node. From then on, the name
refers to this volume in all services, whichever driver their mounts specify.`,
		Args: cli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			options, err := parseOptions(pairs)
			if err != nil {
				return err
			}
			if node == "" {
				return errors.New("specify the node that has the data with --node")
			}
			v, err := c.post(cmd.Context(), args[0], "adopt", api.AdoptRequest{Node: node, Options: options})
			if err != nil {
				return err
			}
			return c.awaitHome(cmd.Context(), v.Name, "", 0) // it leaves a drained node at once
		},
	}
	cmd.Flags().StringVar(&node, "node", "", "The node that has the local volume")
	optionsFlag(cmd, &pairs)
	return cmd
}

// extendUpdate lets Docker's command for cluster volumes change the options of a swarm volume.
func (c commands) extendUpdate(cmd *cobra.Command) {
	var pairs, remove []string
	dockers := cmd.RunE
	cmd.Short = "Change the options of a swarm volume"
	cmd.Long = cmd.Short + ".\n\nThe change lasts until a service mounts the volume with new options."
	optionsFlag(cmd, &pairs)
	cmd.Flags().StringSliceVar(&remove, "rm", nil, "Remove an option, so that its default applies")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case len(pairs)+len(remove) == 0:
			err := dockers(cmd, args)
			if err != nil && err.Error() == "can only update cluster volumes" {
				return fmt.Errorf("%w; to change the options of a swarm volume, specify -o KEY=VALUE or --rm KEY", err)
			}
			return err
		case cmd.Flags().Changed("availability"):
			return errors.New("--availability does not apply to swarm volumes")
		}
		options, err := parseOptions(pairs)
		if err != nil {
			return err
		}
		v, err := c.post(cmd.Context(), args[0], "update", api.VolumeUpdateRequest{Set: options, Remove: remove})
		if err != nil {
			return err
		}
		c.say("%s", v.Name)
		mayBeCause := options["copies"] != "" || options["failover"] != ""
		if f := v.Failover; mayBeCause && f != nil && len(f.Uncopied) > 0 {
			_, _ = fmt.Fprintln(c.docker.Err(), apiclient.Printable("Warning: "+api.UncopiedWarning(v.Name, f.Uncopied)))
		}
		return nil
	}
}
