package cli

import (
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/docker/cli/cli/command"
	dockercontext "github.com/docker/cli/cli/context"
	"github.com/docker/cli/cli/context/docker"
	"github.com/spf13/cobra"
)

// keepContextKeys wraps "context update" so that changing only a context's TCP address keeps its certificates. docker's command
// would delete them, and the user may have no other copy. They are read before it runs, and written back afterwards.
func keepContextKeys(cmd *cobra.Command, cli command.Cli) {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		endpoint, _ := cmd.Flags().GetStringToString("docker") // docker defines it
		if onlyAddress := len(endpoint) == 1 && strings.HasPrefix(endpoint["host"], "tcp://"); !onlyAddress {
			return run(cmd, args)
		}
		keys, err := dockercontext.LoadTLSData(cli.ContextStore(), args[0], docker.DockerEndpoint)
		if err != nil {
			return err
		}
		if keys == nil {
			return run(cmd, args)
		}
		if _, _, err = net.SplitHostPort(strings.TrimPrefix(endpoint["host"], "tcp://")); err != nil {
			return fmt.Errorf("--docker: %s has no port; want tcp://ADDRESS:%s", endpoint["host"], apiPort)
		}
		return errors.Join(run(cmd, args), cli.ContextStore().ResetEndpointTLSMaterial(args[0], docker.DockerEndpoint, keys.ToStoreTLSData()))
	}
}
