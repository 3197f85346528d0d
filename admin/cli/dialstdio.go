package cli

import (
	"context"
	"net"
	"os"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/cli/connect"
	"skep/admin/cli/sshconn"
)

// multiplexDialStdio lets "system dial-stdio", which a client runs over ssh, serve all of that client's connections.
func multiplexDialStdio(cmd *cobra.Command, docker command.Cli) {
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		// "node add --name" on a server changes its user's current context, perhaps to an ssh login to this very
		// server. Following that would log in again and again.
		isChosen := cmd.Root().Flags().Changed("context") || os.Getenv(command.EnvOverrideContext) != ""
		current, err := connect.OpenSwarm(docker, docker.CurrentContext(), nil)
		if err == nil && current.HasAddedMachines() && !isChosen {
			return sshconn.Serve(cmd.Context(), docker.In(), docker.Out(), dialOwnNode)
		}
		return sshconn.Serve(cmd.Context(), docker.In(), docker.Out(), docker.Client().Dialer())
	}
}

func dialOwnNode(ctx context.Context) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "unix", strings.TrimPrefix(DefaultHost, "unix://"))
}
