package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
)

// maxClosed is how many closed ports status shows. Its JSON has all.
const maxClosed = 10

// findPorts returns nothing for a node that is locked or too old. No error keeps status from showing the problems.
func (v view) findPorts(ctx context.Context, c client.APIClient) (ports api.Ports) {
	if v.locked() {
		return ports
	}
	if err := apiclient.Get(ctx, c, api.PortsPath, &ports); err != nil && !errors.Is(err, apiclient.ErrNoRoute) {
		ports.Caveats = []string{"cannot list the ports: " + err.Error()}
	}
	return ports
}

func printPorts(w io.Writer, ports api.Ports) {
	row := func(cells ...string) {
		for i := range cells {
			cells[i] = oneLine(cells[i])
		}
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	if len(ports.Open) > 0 {
		fmt.Fprint(w, "\nOPEN PORT\tFOR\tOPEN TO\tNODES\tADDRESSES\n")
	} else if len(ports.Caveats) > 0 {
		fmt.Fprint(w, "\nOPEN PORTS\n  none found\n")
	}
	for _, p := range ports.Open {
		addresses := firstFew(p.Addresses, maxInCell)
		if p.Private {
			addresses += " (private)"
		}
		row(p.Name(), p.Owner, openTo(p), firstFew(p.Nodes, maxInCell), addresses)
	}
	for _, text := range ports.Caveats {
		fmt.Fprintf(w, "  %s\n", oneLine(text))
	}
	if len(ports.Closed) > 0 {
		fmt.Fprint(w, "\nCLOSED BY FIREWALL\tFOR\tADDRESSES\tTO OPEN IT\n")
	}
	for i, p := range ports.Closed {
		if i == maxClosed {
			fmt.Fprintf(w, "  and %d more; run 'skep status --format json' to see all\n", len(ports.Closed)-i)
			break
		}
		row(p.Name(), p.Owner, firstFew(p.Addresses, maxInCell), p.Hint)
	}
}

func openTo(p api.Port) string {
	switch p.Reach {
	case api.ReachSome:
		return "only " + firstFew(p.From, maxInCell)
	case api.ReachPrivate:
		return "only private addresses"
	case api.ReachNodes:
		return "only nodes"
	case api.ReachUnknown:
		return "maybe anyone"
	default:
		return string(p.Reach)
	}
}

// maxInCell is how many nodes or addresses a cell of the table lists.
const maxInCell = 3

func firstFew(all []string, few int) string {
	if len(all) <= few {
		return strings.Join(all, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(all[:few-1], ", "), len(all)-few+1)
}
