package httpcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"text/tabwriter"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/store/tunnel"
)

const (
	addresses = "/skep/addresses"
	// maxNames limits the candidates that a row names.
	maxNames = 5
)

// AddressCommand returns skep address.
func AddressCommand(docker command.Cli) *cobra.Command {
	cmd := &cobra.Command{
		Use: "address", Short: "Manage floating IPs, which fail over to a healthy node",
		Args: dockercli.NoArgs, RunE: command.ShowHelp(docker.Err()),
	}
	cmd.AddCommand(addCommand(docker), &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List floating IPs and the nodes that hold them", Args: dockercli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return listAddresses(c.Context(), docker) },
	}, &cobra.Command{
		Use: "rm ADDRESS [ADDRESS...]", Aliases: []string{"remove"}, Short: "Remove floating IPs", Args: dockercli.RequiresMinArgs(1),
		RunE: func(c *cobra.Command, all []string) (err error) {
			for _, a := range all {
				err = errors.Join(err, remove(c.Context(), docker, a))
			}
			return err
		},
	})
	return cmd
}

func addCommand(docker command.Cli) *cobra.Command {
	var constraints []string
	cmd := &cobra.Command{
		Use: "add [OPTIONS] ADDRESS", Short: "Add a floating IP, which must be an unused address in the nodes' subnet",
		Args: dockercli.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return add(c.Context(), docker, api.NewAddress{Address: args[0], Constraints: constraints})
		},
	}
	cmd.Flags().StringArrayVar(&constraints, "constraint", nil, "Placement constraint for the nodes that may hold the floating IP")
	return cmd
}

func add(ctx context.Context, docker command.Cli, request api.NewAddress) error {
	var a api.Address
	if err := apiclient.Post(ctx, docker.Client(), addresses, request, &a); err != nil {
		return err
	}
	if at, err := netip.ParseAddr(a.Address); err == nil && tunnel.IsPublic(at) {
		a.Notes = append(a.Notes, "this public address exposes the ports of the node that holds it to the internet, unless a firewall blocks them (see 'skep status')")
	}
	for _, note := range a.Notes {
		_, _ = fmt.Fprintln(docker.Err(), "WARNING:", apiclient.Printable(note))
	}
	text := a.Address + " was added, but no node has confirmed it yet: check with 'skep address ls'"
	if a.Card != "" {
		text = fmt.Sprintf("%s is on %s (%s). Candidates: %s.", a.Address, a.Holder, a.Card, names(a.Candidates))
	}
	_, err := fmt.Fprintln(docker.Out(), apiclient.Printable(text))
	return err
}

func listAddresses(ctx context.Context, docker command.Cli) error {
	var all []api.Address
	if err := apiclient.Get(ctx, docker.Client(), addresses, &all); err != nil {
		return err
	}
	w := tabwriter.NewWriter(docker.Out(), 0, 8, 3, ' ', 0)
	_, _ = fmt.Fprintln(w, "ADDRESS\tHOLDER\tCARD\tSINCE\tCANDIDATES\tCONSTRAINTS\tNOTES")
	for _, a := range all {
		since := ""
		if !a.Since.IsZero() {
			since = a.Since.Local().Format(time.DateTime)
		}
		row := []string{a.Address, a.Holder, a.Card, since, names(a.Candidates), strings.Join(a.Constraints, ", "), strings.Join(a.Notes, "; ")}
		for i, cell := range row {
			row[i] = apiclient.Printable(cmp.Or(cell, "-"))
		}
		_, _ = fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	return w.Flush()
}

func names(all []string) string {
	if len(all) > maxNames {
		return fmt.Sprintf("%s and %d more", strings.Join(all[:maxNames], ", "), len(all)-maxNames)
	}
	return strings.Join(all, ", ")
}

func remove(ctx context.Context, docker command.Cli, address string) error {
	a, err := netip.ParseAddr(address)
	if err != nil || a.Zone() != "" {
		return fmt.Errorf("%q is not an IP address: run 'skep address ls' to list the floating IPs", address)
	}
	if err := apiclient.Call(ctx, docker.Client(), http.MethodDelete, addresses+"/"+a.String(), nil); err != nil {
		return err
	}
	_, _ = fmt.Fprintln(docker.Out(), address)
	return nil
}
