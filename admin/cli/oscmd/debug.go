package oscmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/command/commands"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
)

func osDebugCommand(docker command.Cli) *cobra.Command {
	var node string
	cmd := &cobra.Command{
		Use:   "debug [OPTIONS] IMAGE [COMMAND] [ARG...]",
		Short: "Open a shell on the machine, in a privileged container",
		Long: "Open a shell on the machine, in a privileged container.\n\n" +
			"The container shares the machine's processes, network and devices, and has the machine's files in /host. It is removed when the shell exits. " +
			"Any image with a shell will do, such as alpine.",
		Args: dockercli.RequiresMinArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return debug(cmd.Context(), docker, node, args) },
	}
	cmd.Flags().SetInterspersed(false)
	apiclient.NodeFlag(cmd, &node)
	return cmd
}

// debug runs docker's command run. Another node is reached through the pool.
func debug(ctx context.Context, docker command.Cli, node string, args []string) error {
	// A full disk needs this. Whatever keeps it from working, run reports, too.
	_ = apiclient.Call(ctx, docker.Client(), http.MethodDelete, apiclient.Query("/skep/os/reserve", "node", node), nil)
	line := []string{
		"run", "--rm", "--interactive", "--privileged", "--pid=host", "--network=host", "--uts=host", "--cgroupns=host",
		"--volume=/:/host", "--entrypoint=",
	}
	if docker.In().IsTerminal() && docker.Out().IsTerminal() {
		line = append(line, "--tty")
	}
	if len(args) == 1 {
		args = append(args, "sh")
	}
	if node != "" {
		dial := docker.Client().Dialer()
		pool, err := client.New(client.WithHost("tcp://localhost/pool"),
			client.WithDialContext(func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) }))
		if err != nil {
			return err
		}
		defer func() { _ = pool.Close() }()
		docker, line = withClient{docker, pool}, append(line, "--env=constraint:node=="+node)
	}
	root := &cobra.Command{Use: "skep", SilenceErrors: true, SilenceUsage: true}
	commands.AddCommands(root, docker)
	root.SetArgs(append(append(line, "--"), args...))
	return root.ExecuteContext(ctx)
}

// withClient is a command line with another server.
type withClient struct {
	command.Cli
	client client.APIClient
}

func (w withClient) Client() client.APIClient { return w.client }

func osReportCommand(docker command.Cli) *cobra.Command {
	var node, output string
	cmd := &cobra.Command{
		Use:   "report [OPTIONS]",
		Short: "Save a node's logs, status and settings in one archive, without secrets",
		Args:  dockercli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			resp, err := apiclient.Request(cmd.Context(), docker.Client(), http.MethodGet, apiclient.Query("/skep/os/report", "node", node), http.NoBody)
			if err != nil {
				return err
			}
			defer func() { _ = resp.Body.Close() }()
			save := func(w io.Writer) error {
				_, err := io.Copy(w, resp.Body)
				return err
			}
			if output == "-" {
				return save(docker.Out())
			}
			output = cmp.Or(output, "skep-report-"+time.Now().Format("20060102-150405")+".tar.gz")
			if err = apiclient.WriteWhole(output, save); err != nil {
				return err
			}
			_, err = fmt.Fprintln(docker.Out(), output)
			return err
		},
	}
	apiclient.NodeFlag(cmd, &node)
	cmd.Flags().StringVarP(&output, "output", "o", "", "File to write, or - for standard output (default skep-report-TIME.tar.gz)")
	return cmd
}
