package httpcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/opts"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
)

// Command returns skep http.
func Command(docker command.Cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "http",
		Short: "Manage the HTTPS proxy, which routes requests by service labels",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return fmt.Errorf("unknown command %q for 'skep http': expected enable, disable, ls, logs, renew, dns or ca", args[0])
			}
			return nil
		},
		RunE: command.ShowHelp(docker.Err()),
	}
	cmd.AddCommand(enableCommand(docker), listCommand(docker), logsCommand(docker), renewCommand(docker), dnsCommand(docker), &cobra.Command{
		Use: "disable", Short: "Stop the proxy on all nodes, and keep its settings and certificates", Args: dockercli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return disable(c.Context(), docker) },
	}, &cobra.Command{
		Use: "ca", Short: "Print the CA certificate that verifies routes with skep.http.tls=internal", Args: dockercli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return printRoot(c.Context(), docker) },
	})
	return cmd
}

func enableCommand(docker command.Cli) *cobra.Command {
	var s api.HTTPSettings
	var rootsFile string
	var logSize opts.MemBytes
	cmd := &cobra.Command{
		Use:   "enable [OPTIONS]",
		Short: "Run the proxy on ports 80 and 443, or change its settings",
		Long: "Run the proxy on ports 80 and 443, or change its settings. An option that is left out keeps its value.\n" +
			"This accepts the terms of the certificate authority.",
		Args: dockercli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			given := cmd.Flags().Changed
			s.Constraints = slices.DeleteFunc(append([]string{}, s.Constraints...), func(c string) bool { return c == "" })
			s.Trusted = append([]string{}, s.Trusted...)
			roots, err := readRoots(rootsFile)
			if err != nil {
				return err
			}
			return enable(cmd, docker, api.HTTPChange{
				Email: only(given("email"), &s.Email), Directory: only(given("directory"), &s.Directory), Roots: only(given("directory-ca"), &roots),
				Constraints: only(given("constraint"), &s.Constraints), Trusted: only(given("trusted-proxies"), &s.Trusted),
				SelfCheck: only(given("self-check"), &s.SelfCheck),
				Balancers: only(given("proxy-protocol"), new(append([]string{}, s.Balancers...))), HealthPath: only(given("health-path"), &s.HealthPath),
				LogSize: only(given("access-log"), new(logSize.Value())),
			})
		},
	}
	authorityFlags(cmd)
	flags := cmd.Flags()
	flags.StringVar(&s.Email, "email", "", "Email address at which the certificate authority can reach you")
	flags.StringVar(&s.Directory, "directory", "", "URL of the ACME directory (default: that of Let's Encrypt)")
	flags.StringVar(&rootsFile, "directory-ca", "", "File with the CA certificates that verify a private ACME server")
	flags.StringArrayVar(&s.Constraints, "constraint", nil, "Run the proxy only on nodes that meet this constraint; '' for all nodes")
	flags.StringSliceVar(&s.Trusted, "trusted-proxies", nil, "Addresses and ranges whose X-Forwarded headers are trusted; '' for none")
	flags.StringSliceVar(&s.Balancers, "proxy-protocol", nil, "Addresses and ranges of load balancers that use the PROXY protocol; '' for none")
	flags.StringVar(&s.HealthPath, "health-path", "", "Path at which each node responds to a load balancer's health check; '' for none")
	flags.Var(&logSize, "access-log", "Disk space for the access log on each node, such as 100MB; 0 removes the log")
	flags.BoolVar(&s.SelfCheck, "self-check", true, "Check that a DNS name points to the swarm before ordering its certificate")
	return cmd
}

func only[T any](given bool, value *T) *T {
	if given {
		return value
	}
	return nil
}

func readRoots(file string) (string, error) {
	if file == "" {
		return "", nil
	}
	text, err := apiclient.ReadText(file)
	if err == nil && strings.TrimSpace(text) == "" {
		err = errors.New(file + " is empty: want certificates in PEM")
	}
	return text, err
}

func enable(cmd *cobra.Command, docker command.Cli, change api.HTTPChange) error {
	change, err := withAuthority(cmd, docker, change)
	if err != nil {
		return err
	}
	var status api.HTTPStatus
	if err = postChange(cmd.Context(), docker, change, &status); err != nil {
		return err
	}
	var ports api.Ports
	_ = apiclient.Get(cmd.Context(), docker.Client(), api.PortsPath, &ports) // the proxy is enabled, with or without the list
	_, err = fmt.Fprintf(docker.Out(), "%s\n%sCertificates come from %s, whose terms you accept.\n"+
		"The published ports of services are now also reachable over IPv6, unless a service has the label skep.ingress.ipv6=false.\n%s",
		whereItRuns(status.Nodes), whereItIsBlocked(ports.Closed), apiclient.Printable(status.Settings.Directory), optionsInUse(&status.Settings))
	return err
}

// optionsInUse returns a line for each option that is off by default, and on now.
func optionsInUse(s *api.HTTPSettings) (lines string) {
	if len(s.Trusted) > 0 {
		lines += fmt.Sprintf("X-Forwarded-For is trusted from %s. A load balancer that only forwards TCP belongs in --proxy-protocol instead, "+
			"or its clients can claim any address.\n", apiclient.Printable(strings.Join(s.Trusted, ", ")))
	}
	if len(s.Balancers) > 0 {
		lines += fmt.Sprintf("The PROXY protocol is expected from %s.\n", apiclient.Printable(strings.Join(s.Balancers, ", ")))
	}
	if s.HealthPath != "" {
		lines += fmt.Sprintf("Load balancers can check each node's health at %s.\n", apiclient.Printable(s.HealthPath))
	}
	if s.LogSize > 0 {
		lines += fmt.Sprintf("The access log uses up to %s on each node.\n", new(opts.MemBytes(s.LogSize)))
	}
	return lines
}

// whereItRuns names the nodes that serve sites, and warns of those that cannot. A taken port is no
// error: users enable the proxy before they stop the web server that it replaces.
func whereItRuns(nodes []api.HTTPNode) string {
	var serving []api.HTTPNode
	var lines []string
	for _, n := range nodes {
		if n.Fault == "" {
			serving = append(serving, n)
		} else {
			lines = append(lines, apiclient.Printable(fmt.Sprintf("WARNING: on %s, %s.", n.Name, n.Fault)))
		}
	}
	if len(lines) == 0 {
		return whoHasPorts(serving)
	}
	lines = append(lines, "The proxy is enabled and keeps trying. If another program is using a port, find it with 'ss -lntp' on that node, and stop it.")
	if len(serving) > 0 {
		lines = append(lines, whoHasPorts(serving))
	}
	return strings.Join(lines, "\n")
}

// whereItIsBlocked returns a line for each of the proxy's ports that a node's own firewall blocks. That is no error, because
// visitors may come through a private network or a tunnel.
func whereItIsBlocked(closed []api.Port) (lines string) {
	for _, p := range closed {
		if p.Owner != api.OwnerProxy {
			continue
		}
		line := fmt.Sprintf("WARNING: the firewall of %s blocks port %s, so no visitor from the internet gets through.", strings.Join(p.Nodes, ", "), p.Name())
		if p.Hint != "" {
			line += " To open it, run there: " + p.Hint
		}
		lines += apiclient.Printable(line) + "\n"
	}
	return lines
}

func whoHasPorts(nodes []api.HTTPNode) string {
	const most = 10
	if len(nodes) == 0 || len(nodes) > most {
		return fmt.Sprintf("The proxy listens on ports 80 and 443 on %d nodes.", len(nodes))
	}
	var names []string
	for _, n := range nodes {
		if !n.Up || n.Starting {
			n.Name += " (not ready)"
		}
		names = append(names, apiclient.Printable(n.Name))
	}
	return "The proxy listens on ports 80 and 443 on " + strings.Join(names, ", ") + "."
}

func disable(ctx context.Context, docker command.Cli) error {
	if err := apiclient.Post(ctx, docker.Client(), api.HTTPDisablePath, struct{}{}, &struct{}{}); err != nil {
		return err
	}
	_, err := fmt.Fprintln(docker.Out(), "The proxy is disabled. Its settings and certificates are kept.")
	return err
}

func printRoot(ctx context.Context, docker command.Cli) error {
	var root api.HTTPRoot
	if err := apiclient.Get(ctx, docker.Client(), api.HTTPRootPath, &root); err != nil {
		return err
	}
	_, err := fmt.Fprint(docker.Out(), root.Certificate)
	return err
}
