package cli

import (
	"fmt"
	"slices"

	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/cli/connect"
)

// extendContextUse lets "context use" switch skep alone. Without the option, it switches both skep and docker.
func extendContextUse(cmd *cobra.Command, docker command.Cli) {
	skepOnly := cmd.Flags().Bool("skep-only", false, "Leave docker's current context as it is")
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

// guardCurrentContext makes "context rm" protect skep's own current context, as it does docker's. A context may have
// the only keys to a swarm.
func guardCurrentContext(cmd *cobra.Command) {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if force, _ := cmd.Flags().GetBool("force"); force {
			return run(cmd, args)
		}
		current, err := connect.Chosen()
		if err != nil {
			return err
		}
		if current != "" && slices.Contains(args, current) {
			return fmt.Errorf("context %q is in use by skep: switch to another one first, or use --force", current)
		}
		return run(cmd, args)
	}
}
