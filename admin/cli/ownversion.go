package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/store/object"
)

// ownVersion returns the version of Skep on a node. A server that lists no such component gives its main version: that
// is Docker, or a Skep that is too old. It is empty if the server does not respond.
func ownVersion(ctx context.Context, c client.APIClient) string {
	v, _ := c.ServerVersion(ctx, client.ServerVersionOptions{}) // the next request reports a node that is away
	for _, part := range v.Components {
		if part.Name == api.ProductName {
			return part.Version
		}
	}
	return v.Version
}

// refuseOldServer returns an error if a command would talk to a version of Skep that is too old. No command has code
// for such a server.
func refuseOldServer(cmd *cobra.Command, docker command.Cli) error {
	if !needsRecentServer(cmd) {
		return nil
	}
	if responds := docker.ServerInfo().OSType != ""; !responds {
		return nil // the command reports that
	}
	if err := object.CheckVersion("the server", ownVersion(cmd.Context(), docker.Client())); err != nil {
		return fmt.Errorf("%w: until then, use the skep command of that version", err)
	}
	return nil
}

// needsRecentServer reports whether a command is refused for a server that is too old. Docker's commands are not, and
// neither are those with which a user reaches, backs up, unlocks, upgrades and checks such a server.
func needsRecentServer(cmd *cobra.Command) bool {
	path := strings.Fields(cmd.CommandPath())[1:]
	if len(path) == 0 || isLocal(cmd) || cmd.HasSubCommands() && cmd.Args == nil {
		return false
	}
	if path[0] == "stack" { // Skep replaces most of these
		return cmd.Name() != "config"
	}
	_, isDockers := cmd.Annotations[dockersOwn]
	forUpgrades := []string{"backup", "credentials", "os", "status", "swarm"}
	withoutServer := []string{"help", "completion", cobra.ShellCompRequestCmd}
	return !isDockers && !slices.Contains(append(forUpgrades, withoutServer...), path[0])
}
