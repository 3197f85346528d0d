package cli

import (
	"fmt"
	"net/url"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
)

func imageTrustCommand(docker command.Cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "trust",
		Short: "Show which images a node is allowed to run",
		Args:  dockercli.NoArgs,
		RunE:  command.ShowHelp(docker.Err()),
	}
	cmd.AddCommand(trustCheckCommand(docker))
	return cmd
}

func trustCheckCommand(docker command.Cli) *cobra.Command {
	var node string
	cmd := &cobra.Command{
		Use:   "check [OPTIONS] IMAGE",
		Short: "Show whether a node is allowed to run an image, by which rule, and why",
		Long: "Show whether a node is allowed to run an image, by which rule, and why.\n\n" +
			"The rules are set by images.trust in the node file. The image is not pulled. Exits with code 1 if the node refuses it.",
		Args: dockercli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var d struct {
				Node, Rule, Reason string
				Trusted            bool
			}
			query := url.Values{"image": {args[0]}, "node": {node}}
			if err := apiclient.Get(cmd.Context(), docker.Client(), "/skep/trust?"+query.Encode(), &d); err != nil {
				return err
			}
			_, err := fmt.Fprintf(docker.Out(), "Image:    %s\nNode:     %s\nTrusted:  %t\nRule:     %s\nReason:   %s\n",
				args[0], apiclient.Printable(d.Node), d.Trusted, apiclient.Printable(d.Rule), apiclient.Printable(d.Reason))
			if err == nil && !d.Trusted {
				return dockercli.StatusError{StatusCode: 1}
			}
			return err
		},
	}
	cmd.Flags().StringVar(&node, "node", "", "Check the rules of this node instead of the one that you are connected to")
	return cmd
}
