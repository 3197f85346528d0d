package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
	"skep/admin/dashboard"
)

// browserConnections is how many connections a browser opens to one host.
const browserConnections = 6

func dashboardCommand(docker command.Cli) *cobra.Command {
	var port uint16
	cmd := &cobra.Command{
		Use:   "dashboard [OPTIONS]",
		Short: "Show the swarm in a browser, with your current permissions",
		Args:  dockercli.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return serveDashboard(cmd.Context(), docker, port) },
	}
	cmd.Flags().Uint16VarP(&port, "port", "p", 0, "Port on 127.0.0.1 (default: a free one)")
	return cmd
}

func serveDashboard(ctx context.Context, docker command.Cli, port uint16) error {
	c := docker.Client()
	resp, err := apiclient.Request(ctx, c, http.MethodGet, "/", http.NoBody)
	if errors.Is(err, apiclient.ErrNoRoute) {
		return fmt.Errorf("%s has no dashboard: it is not a Skep node, or an older one", docker.DockerEndpoint().Host)
	}
	if err != nil {
		return err
	}
	_ = resp.Body.Close()
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		return fmt.Errorf("%w; choose another port with --port", err)
	}
	transport := &http.Transport{
		DialContext:         func(ctx context.Context, _, _ string) (net.Conn, error) { return c.Dialer()(ctx) },
		MaxIdleConnsPerHost: browserConnections,
		IdleConnTimeout:     time.Minute,
	}
	defer transport.CloseIdleConnections()
	gateway := dashboard.NewGateway(resp.Request.URL.Host, transport)
	_, _ = fmt.Fprintln(docker.Err(), "Open this address in a browser. The link works only once. Press Ctrl-C to stop the dashboard.")
	_, _ = fmt.Fprintln(docker.Out(), gateway.URL(l.Addr().String()))
	return gateway.Run(ctx, l)
}
