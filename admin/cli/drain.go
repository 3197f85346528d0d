package cli

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/store/labelspec"
)

// localDataTimeout is how long a drain waits for the sake of a warning.
const localDataTimeout = 2 * time.Second

// warnOfDrains makes node update name the data that a drain does not move. Docker's reply has no place for a warning.
func warnOfDrains(cmd *cobra.Command, docker command.Cli) {
	cmd.PreRun = func(cmd *cobra.Command, args []string) {
		drains := cmd.Flag("availability").Value.String() == "drain"
		tasksWait := strings.Contains(cmd.Flag("label-add").Value.String(), labelspec.Maintenance)
		if !drains || tasksWait {
			return
		}
		if data := localData(cmd.Context(), docker, args[0]); len(data) > 0 {
			fmt.Fprintf(docker.Err(), "WARNING: tasks that move to another node start without this data, which stays on %s: %s. Run 'skep status' to see how to move them back.\n",
				args[0], oneLine(strings.Join(data, ", ")))
		}
	}
}

// localData returns the local volumes and folders that tasks would leave on a node.
func localData(ctx context.Context, docker command.Cli, node string) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, localDataTimeout)
	defer cancel()
	var loss api.NodeLoss
	if err := apiclient.Get(ctx, docker.Client(), "/skep/nodes/"+url.PathEscape(node)+"/if-lost", &loss); err != nil {
		return nil // the drain also works on servers without that route
	}
	for _, name := range loss.LeftBehind {
		names = append(names, labelspec.DescribeData(name))
	}
	return names
}
