package cli

import (
	"errors"
	"fmt"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
	"skep/admin/cli/connect"
)

func contextTrustCommand(cli command.Cli) *cobra.Command {
	return &cobra.Command{
		Use:   "trust [FINGERPRINT]",
		Short: "Trust the machine and the swarm that are now at the context's address",
		Long: `Trust the machine and the swarm that are now at the context's address.

For another address, add --context NAME -H tcp://ADDRESS:2376. If the context
pins its managers, specify the fingerprint from the machine's console or log.`,
		Args:        dockercli.RequiresMaxArgs(1),
		Annotations: map[string]string{apiclient.Local: ""},
		RunE: func(cmd *cobra.Command, args []string) error {
			name := cli.CurrentContext()
			if name == command.DefaultContextName {
				return errors.New("the default context cannot store trusted machines: choose another with 'skep --context NAME'")
			}
			swarm, err := connect.OpenSwarm(cli, name, nil)
			if err != nil {
				return err
			}
			if len(swarm.Hosts()) == 0 {
				return fmt.Errorf("context %s does not exist: see 'skep context ls'", name)
			}
			var fingerprint string
			if len(args) > 0 {
				fingerprint = args[0]
			}
			host := cli.DockerEndpoint().Host
			if err = swarm.Trust(cmd.Context(), host, fingerprint); err != nil {
				return err
			}
			_, err = fmt.Fprintf(cli.Out(), "Context %s now trusts %s.\n", name, host)
			return err
		},
	}
}
