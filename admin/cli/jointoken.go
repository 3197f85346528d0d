package cli

import (
	"errors"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"

	"skep/admin/api"
)

// refuseHiddenTokens makes swarm join-token fail for a user who is no admin. The server cannot refuse it:
// the command only inspects the swarm, which every role may do.
func refuseHiddenTokens(cmd *cobra.Command, docker command.Cli) {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		reply, err := docker.Client().SwarmInspect(cmd.Context(), client.SwarmInspectOptions{})
		if err != nil {
			return err
		}
		if token := reply.Swarm.JoinTokens.Worker; token == "" || token == api.HiddenToken {
			return errors.New("access denied: only an admin may see or rotate join tokens")
		}
		return run(cmd, args)
	}
}
