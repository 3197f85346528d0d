package servicecmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/docker/go-units"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
	"skep/store/pace"
)

// interval is the time between two readings.
const interval = 2 * time.Second

// ExtendStats lets Docker's "stats" command show the services of the whole swarm, rather than the containers of one
// node. In a terminal that is the default, if the server has services. Scripts rely on Docker's columns, so without
// a terminal it needs --services.
func ExtendStats(cmd *cobra.Command, docker command.Cli) {
	cmd.Short = "Show the CPU and memory usage of services or containers"
	cmd.Long = cmd.Short + ".\n\nWith --services it shows the services of the whole swarm, or those that you name. Otherwise it shows the containers of one node. " +
		"In a terminal, a manager shows its services unless you name containers or specify --containers."
	byService := cmd.Flags().BoolP("services", "s", false, "Show the services of the whole swarm")
	byContainer := cmd.Flags().Bool("containers", false, "Show the containers of this node")
	for _, other := range []string{"containers", "all", "no-trunc"} {
		cmd.MarkFlagsMutuallyExclusive("services", other)
	}
	ofContainers := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		flags := cmd.Flags()
		asksContainers := *byContainer || len(args) > 0 || slices.ContainsFunc([]string{"all", "no-trunc", "format"}, flags.Changed)
		if !*byService && (asksContainers || !docker.Out().IsTerminal() || !hasServices(cmd.Context(), docker.Client())) {
			return ofContainers(cmd, args)
		}
		format, _ := flags.GetString("format")
		once, _ := flags.GetBool("no-stream")
		if format != "" && format != "table" && format != "json" {
			return fmt.Errorf("--format %q: for services, want table or json", format)
		}
		return show(cmd.Context(), docker, args, format == "json", once)
	}
}

func hasServices(ctx context.Context, c client.APIClient) bool {
	list, err := c.ServiceList(ctx, client.ServiceListOptions{})
	return err == nil && len(list.Items) > 0
}

// show prints the usage of the named services, or of all, until it is interrupted. With once it prints a single
// table. The load on the CPUs is the difference between two readings, so the first table comes after a short wait.
func show(ctx context.Context, docker command.Cli, names []string, asJSON, once bool) error {
	before, err := read(ctx, docker.Client(), names)
	for wait := interval / 2; err == nil; wait = interval {
		if pace.Pause(ctx, wait) != nil {
			return nil //nolint:nilerr // an interrupt is how a stream ends
		}
		var now reading
		if now, err = read(ctx, docker.Client(), names); err != nil {
			break
		}
		if !once && !asJSON && docker.Out().IsTerminal() {
			_, _ = io.WriteString(docker.Out(), "\033[H\033[2J") // clears the screen
		}
		err = printRows(docker.Out(), rowsOf(before, now), asJSON)
		if once {
			break
		}
		before = now
	}
	return apiclient.IfNoRoute(err, "this server does not support statistics for services: use 'skep stats --containers'")
}

func printRows(out io.Writer, rows []row, asJSON bool) error {
	if asJSON {
		return apiclient.PrintJSONLines(out, rows)
	}
	w := tabwriter.NewWriter(out, 0, 8, 3, ' ', 0)
	_, _ = fmt.Fprintln(w, "SERVICE\tMEASURED\tCPU %\tMEMORY\tNEAREST TO ITS LIMIT\tBUSIEST TASK")
	for _, r := range rows {
		cpu, memory, limit, busiest := "-", "-", "-", "-"
		if r.Measured > 0 {
			cpu, memory = fmt.Sprintf("%.1f%%", r.CPUPercent), units.BytesSize(float64(r.MemoryBytes))
			busiest = fmt.Sprintf("%s (%.1f%%)", apiclient.Printable(r.Busiest), r.BusiestPercent)
		}
		if r.LimitPercent > 0 {
			limit = fmt.Sprintf("%.0f%% of %s", r.LimitPercent, r.Limit)
		}
		_, _ = fmt.Fprintf(w, "%s\t%d/%d\t%s\t%s\t%s\t%s\n", r.Service, r.Measured, r.Running, cpu, memory, limit, busiest)
	}
	return w.Flush()
}
