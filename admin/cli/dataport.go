package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"

	"skep/store/pace"
)

// A node learns the data port from the leader, a moment after it has joined. So its warnings are
// read portLooks times.
const (
	portLooks = 4
	portPause = 100 * time.Millisecond
)

// warnOfTakenPorts makes swarm init and swarm join print the node's warnings about its ports. They do
// not fail for them: a swarm without overlay networks works, and the port may be freed later.
func warnOfTakenPorts(cmd *cobra.Command, docker command.Cli) {
	cmd.PostRun = func(cmd *cobra.Command, _ []string) {
		for _, line := range portWarnings(cmd.Context(), docker.Client()) {
			fmt.Fprintln(docker.Err(), oneLine(renamed(line)))
		}
	}
}

func portWarnings(ctx context.Context, c client.APIClient) (lines []string) {
	for look := 0; look < portLooks && len(lines) == 0 && pace.Pause(ctx, portPause) == nil; look++ {
		info, err := c.Info(ctx, client.InfoOptions{})
		if err != nil {
			return nil // the command has done its work
		}
		for _, w := range info.Info.Warnings {
			if strings.Contains(w, " in use") {
				lines = append(lines, w)
			}
		}
	}
	return lines
}
