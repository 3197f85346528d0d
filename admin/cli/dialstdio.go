package cli

import (
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/cli/sshconn"
)

// multiplexDialStdio lets "system dial-stdio", which a client runs over ssh, serve all of that client's connections.
func multiplexDialStdio(root *cobra.Command, docker command.Cli) {
	cmd, _, err := root.Find([]string{"system", "dial-stdio"})
	if err != nil {
		return
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return sshconn.Serve(cmd.Context(), docker.In(), docker.Out(), docker.Client().Dialer())
	}
}
