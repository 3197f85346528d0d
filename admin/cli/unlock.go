package cli

import (
	"fmt"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"
)

// extendUnlock adds --all, and explains Docker's "swarm is not locked", which is true only of the one manager that a context reaches.
func extendUnlock(cmd *cobra.Command, docker command.Cli) {
	all := cmd.Flags().Bool("all", false, "Unlock every manager of the context, and report the result for each")
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *all {
			return unlockAll(cmd.Context(), docker)
		}
		err := run(cmd, args)
		host := docker.DockerEndpoint().Host
		isUnlocked := err != nil && strings.HasSuffix(err.Error(), "swarm is not locked")
		if !isUnlocked || !strings.HasPrefix(host, "tcp://") {
			return err
		}
		return fmt.Errorf("%w at %s. Each manager is unlocked separately: for another one, add -H tcp://ADDRESS:2376 and --context NAME, or unlock them all with --all", err, host)
	}
}
