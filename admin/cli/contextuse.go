package cli

import (
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/cli/connect"
)

// extendContextUse lets "context use" switch skep alone. Without the option, it switches both skep and docker.
func extendContextUse(cmd *cobra.Command, docker command.Cli) {
	skepOnly := cmd.Flags().Bool("skep-only", false, "Leave the current context of the docker command as it is")
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !*skepOnly {
			if err := run(cmd, args); err != nil {
				return err
			}
			return connect.FollowDocker()
		}
		name := args[0]
		if _, err := docker.ContextStore().GetMetadata(name); err != nil {
			return err
		}
		return connect.Choose(docker, name)
	}
}
