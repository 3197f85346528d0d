package oscmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
)

// showCommand returns a command that shows the reply of the route of its name.
func showCommand[T any](docker command.Cli, name, short string, printTable func(io.Writer, T) error) *cobra.Command {
	var node, format string
	cmd := &cobra.Command{
		Use:   name + " [OPTIONS]",
		Short: short,
		Args:  dockercli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if format != "table" && format != "json" {
				return fmt.Errorf("invalid format %q: expected table or json", format)
			}
			var reply T
			if err := apiclient.Get(cmd.Context(), docker.Client(), apiclient.Query("/skep/os/"+name, "node", node), &reply); err != nil {
				return err
			}
			if format == "json" {
				return json.NewEncoder(docker.Out()).Encode(reply)
			}
			return printTable(docker.Out(), reply)
		},
	}
	apiclient.NodeFlag(cmd, &node)
	cmd.Flags().StringVar(&format, "format", "table", `Format output ("table" or "json")`)
	return cmd
}

func osDisksCommand(docker command.Cli) *cobra.Command {
	cmd := showCommand(docker, "disks", "List a machine's disks and what is on them", printDisks)
	forget := cmd.Flags().String("forget", "", "Stop waiting for the missing disk that was mounted on this directory; tasks then start without its data")
	list := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !cmd.Flags().Changed("forget") {
			return list(cmd, args)
		}
		err := post(cmd, docker, apiclient.Query("/skep/os/disks/forget", "node", cmd.Flag("node").Value.String(), "mount", *forget))
		if err == nil {
			_, err = fmt.Fprintln(docker.Out(), "The node no longer waits for that disk. If the disk held volumes, the node process restarts now; containers keep running.")
		}
		return err
	}
	return cmd
}

func printRows(out io.Writer, rows [][]string) error {
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	for _, row := range rows {
		apiclient.PrintRow(w, row...)
	}
	return w.Flush()
}

func printDisks(out io.Writer, disks []api.Disk) error {
	rows := [][]string{{"NAME", "SIZE", "MODEL", "SERIAL", "CONTENT", "LABEL", "USE"}}
	for _, d := range disks {
		if d.Parent != "" {
			d.Name = "  " + d.Name
		}
		rows = append(rows, []string{d.Name, units.HumanSizeWithPrecision(float64(d.Size), 3), d.Model, d.Serial, d.Content, d.Label, d.Use})
	}
	return printRows(out, rows)
}

func printNetwork(out io.Writer, n api.Network) error {
	rows := [][]string{{"INTERFACE", "MAC", "DRIVER", "STATE", "MTU", "ADDRESSES"}}
	for _, i := range n.Interfaces {
		addresses := strings.Trim(fmt.Sprint(i.Addresses), "[]")
		if i.Bond != "" {
			addresses = strings.TrimSpace(addresses + " part of " + i.Bond)
		}
		rows = append(rows, []string{i.Name, i.MAC, i.Driver, i.State, fmt.Sprint(i.MTU), addresses})
	}
	rows = append(rows, nil, []string{"ROUTE", "VIA", "INTERFACE", "METRIC"})
	for _, r := range n.Routes {
		via := ""
		if r.Via.IsValid() {
			via = r.Via.String()
		}
		rows = append(rows, []string{r.To.String(), via, r.Interface, fmt.Sprint(r.Metric)})
	}
	rows = append(rows, nil, []string{"DNS", cmp.Or(strings.Join(n.DNS, " "), "none")}, []string{"SEARCH", cmp.Or(strings.Join(n.Search, " "), "none")})
	return printRows(out, rows)
}
