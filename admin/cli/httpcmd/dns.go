package httpcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
)

// dnsCommand returns skep http dns. A certificate authority normally validates a name by connecting to it, which
// works neither for wildcards nor in a private network. For such names the swarm publishes a TXT record instead
// (ACME's DNS-01 challenge), through the DNS provider that these commands set for a zone.
func dnsCommand(docker command.Cli) *cobra.Command {
	cmd := &cobra.Command{
		Use: "dns", Short: "Get certificates through DNS challenges, for wildcards and private networks",
		Args: dockercli.NoArgs, RunE: command.ShowHelp(docker.Err()),
	}
	cmd.AddCommand(addDNSCommand(docker), &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List the zones and their providers", Args: dockercli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return listDNS(c.Context(), docker) },
	}, &cobra.Command{
		Use: "rm ZONE", Aliases: []string{"remove"}, Short: "Remove the provider of a zone, with its credentials", Args: dockercli.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := post(c.Context(), docker, api.DNSRemovePath, api.DNSProvider{Zone: args[0]}, nil); err != nil {
				return err
			}
			_, err := fmt.Fprintln(docker.Out(), args[0])
			return err
		},
	})
	return cmd
}

func addDNSCommand(docker command.Cli) *cobra.Command {
	var req api.NewDNSProvider
	var file, server, image, constraint string
	var domains, nameServers []string
	cmd := &cobra.Command{
		Use:   "add [OPTIONS] ZONE [-- COMMAND [ARG...]]",
		Short: "Test a DNS provider, and use it for the DNS challenges of a zone",
		Long:  "Test a DNS provider, and use it for the DNS challenges of a zone. This replaces the zone's current provider.",
		Args:  dockercli.RequiresMinArgs(1),
		RunE: func(c *cobra.Command, args []string) (err error) {
			if req.Kind == "" {
				return errors.New("specify --provider: rfc2136, cloudflare, hetzner or command")
			}
			req.Zone = args[0]
			req.Options = map[string]string{
				"server": server, "image": image, "constraint": constraint,
				"for": strings.Join(domains, ","), "name-servers": strings.Join(nameServers, ","),
			}
			if len(args) > 1 {
				list, _ := json.Marshal(args[1:]) // strings always encode
				req.Options["command"] = string(list)
			}
			if req.Credentials, err = readCredentials(docker, "credentials", file); err != nil {
				return err
			}
			return addDNS(c.Context(), docker, req)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&req.Kind, "provider", "", "rfc2136, cloudflare, hetzner or command")
	flags.StringVar(&file, "credentials", "", "File with the key or the API token, or - for standard input")
	flags.StringVar(&server, "server", "", "For rfc2136, the primary name server; for other providers, an alternative API URL")
	flags.StringVar(&image, "image", "", "For --provider command, the image that contains the command")
	flags.StringVar(&constraint, "constraint", "", "For --provider command, the nodes that may run it (default: the managers)")
	flags.StringSliceVar(&domains, "for", nil, "Other domains, whose _acme-challenge records are aliases (CNAME) into this zone")
	flags.StringSliceVar(&nameServers, "name-servers", nil, "Name servers that must serve the challenge record before the CA is asked to validate it (default: the zone's)")
	flags.DurationVar(&req.Timeout, "timeout", api.DNSTrialTime, "How long to wait for the test record to appear on the name servers")
	return cmd
}

// addDNS sends a provider to the server, which tests it with a TXT record before it stores it.
func addDNS(ctx context.Context, docker command.Cli, req api.NewDNSProvider) error {
	_, _ = fmt.Fprintln(docker.Err(), "Testing the provider with a TXT record. This can take a few minutes.")
	var added api.DNSProvider
	if err := post(ctx, docker, api.DNSAddPath, req, &added); err != nil {
		return err
	}
	domains := strings.TrimSuffix(added.Zone+","+added.Options["for"], ",")
	_, err := fmt.Fprintf(docker.Out(), "The provider works. Names in %s now get their certificates through DNS challenges, and may be wildcards.\n",
		apiclient.Printable(strings.ReplaceAll(domains, ",", ", ")))
	return err
}

func listDNS(ctx context.Context, docker command.Cli) error {
	var status api.HTTPStatus
	if err := apiclient.Get(ctx, docker.Client(), api.HTTPStatusPath, &status); err != nil {
		return err
	}
	w := tabwriter.NewWriter(docker.Out(), 0, 8, 3, ' ', 0)
	_, _ = fmt.Fprintln(w, "ZONE\tPROVIDER\tOPTIONS")
	for _, p := range status.Settings.DNS {
		var options []string
		for _, key := range slices.Sorted(maps.Keys(p.Options)) {
			options = append(options, key+"="+p.Options[key])
		}
		_, _ = fmt.Fprintf(w, "%s\t%s\t%s\n", apiclient.Printable(p.Zone), apiclient.Printable(p.Kind), apiclient.Printable(strings.Join(options, " ")))
	}
	return w.Flush()
}
