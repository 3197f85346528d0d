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
		loss := ifLost(cmd.Context(), docker, args[0])
		if len(loss.Staying) > 0 {
			fmt.Fprintf(docker.Err(), "WARNING: tasks keep running on %s, because this data cannot move with them: %s. Run 'skep status' to see how to move it.\n",
				args[0], describeData(loss.Staying))
		}
		if len(loss.LeftBehind) > 0 {
			fmt.Fprintf(docker.Err(), "WARNING: tasks that move to another node start without this data, which stays on %s: %s. Run 'skep status' to see how to move them back.\n",
				args[0], describeData(loss.LeftBehind))
		}
	}
}

func ifLost(ctx context.Context, docker command.Cli, node string) (loss api.NodeLoss) {
	ctx, cancel := context.WithTimeout(ctx, localDataTimeout)
	defer cancel()
	_ = apiclient.Get(ctx, docker.Client(), "/skep/nodes/"+url.PathEscape(node)+"/if-lost", &loss) // the drain also works on servers without that route
	return loss
}

func describeData(names []string) string {
	var described []string
	for _, name := range names {
		described = append(described, labelspec.DescribeData(name))
	}
	return oneLine(strings.Join(described, ", "))
}
