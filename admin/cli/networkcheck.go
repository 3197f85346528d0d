package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"net/url"
	"strings"
	"text/tabwriter"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
	"skep/store/object"
)

func networkCheckCommand(docker command.Cli) *cobra.Command {
	var format string
	var problems bool
	cmd := &cobra.Command{
		Use:   "check [OPTIONS] [NETWORK]",
		Short: "Check a swarm network on all of its nodes",
		Long: "Check a swarm network on all of its nodes.\n\n" +
			"Every node compares its kernel state and its DNS records with the network's endpoints, and sends an " +
			"echo request (ping) to each endpoint. Nothing is changed or repaired. Exits with code 1 if anything is wrong.\n\n" +
			"If the swarm uses WireGuard, the paths between the nodes are checked too. Without NETWORK, only those paths are checked.",
		Args: dockercli.RequiresMaxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if format != "table" && format != "json" {
				return fmt.Errorf("invalid format %q: want table or json", format)
			}
			ref := object.TunnelCheck
			if len(args) > 0 {
				ref = args[0]
			}
			var c object.NetworkCheck
			if err := apiclient.Get(cmd.Context(), docker.Client(), "/skep/networks/"+url.PathEscape(ref)+"/check", &c); err != nil {
				return err
			}
			well := true
			for _, n := range c.Nodes {
				well = well && n.Well()
			}
			if err := printCheck(docker.Out(), c, format, problems); err != nil {
				return err
			}
			if !well {
				return dockercli.StatusError{StatusCode: 1}
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&format, "format", "table", `Format output ("table" or "json")`)
	cmd.Flags().BoolVar(&problems, "problems", false, "Show only problems (table format only)")
	return cmd
}

func printCheck(out io.Writer, c object.NetworkCheck, format string, problems bool) error {
	if format == "json" {
		return json.NewEncoder(out).Encode(c)
	}
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	if c.Name == object.TunnelCheck {
		printTunnel(w, c, problems)
	} else {
		fmt.Fprintf(w, "NETWORK\t%s\n", apiclient.Printable(strings.TrimSpace(c.Name+"  "+c.ID)))
		names := map[string]string{}
		for _, n := range c.Nodes {
			names[n.Node] = hostname(n)
		}
		printNodes(w, c)
		printEndpoints(w, c, names, problems)
		printPaths(w, c, "\n", problems)
	}
	return w.Flush()
}

func hostname(n object.NodeCheck) string {
	if n.Hostname == "" {
		return n.Node
	}
	return apiclient.Printable(n.Hostname)
}

// printNodes prints a line for each node, and its problems.
func printNodes(w io.Writer, c object.NetworkCheck) {
	if len(c.Nodes) == 0 {
		fmt.Fprint(w, "\nno node has an endpoint on this network\n")
		return
	}
	fmt.Fprint(w, "\nNODE\tOK\tASKED BY\tPROBLEMS\n")
	for _, n := range c.Nodes {
		name, faults, well := hostname(n), n.Faults, 0
		for _, e := range n.Endpoints {
			if e.Result == object.CheckOK {
				well++
			}
		}
		count := fmt.Sprintf("%d/%d", well, len(n.Endpoints))
		if n.Unavailable != "" {
			count, faults = "?", []string{"unavailable: " + n.Unavailable}
		}
		asker := cmp.Or(n.Asker, "-")
		if len(faults) == 0 {
			faults = []string{"none"}
		}
		for _, f := range faults {
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", name, count, apiclient.Printable(asker), apiclient.Printable(f))
			name, count, asker = "", "", ""
		}
	}
}

func printEndpoints(w io.Writer, c object.NetworkCheck, names map[string]string, problems bool) {
	head := "\nFROM\tENDPOINT\tON\tADDRESS\tFRAMES\tNAMES\tBALANCER\tECHO\tRESULT\n"
	for _, n := range c.Nodes {
		for _, e := range n.Endpoints {
			if problems && (e.Result == object.CheckOK || e.Result == object.CheckUnasked) {
				continue
			}
			on, ok := names[e.Node]
			if !ok {
				on = e.Node
			}
			result := string(e.Result)
			if e.Reason != "" {
				result += ": " + e.Reason
			}
			fmt.Fprint(w, head)
			head = ""
			apiclient.PrintRow(w, hostname(n), e.Name, on, addresses(e.Addresses), string(e.Frames), string(e.Names), string(e.Balancer), echoed(e.Echo), result)
		}
	}
}

func addresses(list []netip.Addr) string {
	var out []string
	for _, a := range list {
		out = append(out, a.String())
	}
	return strings.Join(out, ",")
}

func echoed(d time.Duration) string {
	if d == 0 {
		return "-"
	}
	return d.Round(10 * time.Microsecond).String()
}
