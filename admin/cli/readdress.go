package cli

import (
	"errors"
	"net/http"
	"net/url"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
)

func swarmReaddressCommand(docker command.Cli) *cobra.Command {
	var advertise string
	var managers []string
	cmd := &cobra.Command{
		Use:   "readdress [OPTIONS]",
		Short: "Change this node's advertised address, or the addresses of its managers",
		Long: "Change this node's advertised address, or the addresses of its managers.\n\n" +
			"The node keeps its identity and its tasks. This also works while the swarm has no leader.",
		Args: dockercli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if advertise == "" && len(managers) == 0 {
				return errors.New("specify --advertise-addr or --manager")
			}
			query := url.Values{"advertise": {advertise}, "manager": managers}
			return apiclient.Call(cmd.Context(), docker.Client(), http.MethodPost, "/skep/readdress?"+query.Encode(), nil)
		},
	}
	cmd.Flags().StringVar(&advertise, "advertise-addr", "", `Advertised address (format: "<ip|interface>[:port]")`)
	cmd.Flags().StringSliceVar(&managers, "manager", nil, `Address of a manager (format: "<host>[:port]")`)
	return cmd
}
