package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
	"skep/admin/cli/hello"
	"skep/admin/config"
)

// nodeFile is the default path of the node file.
const nodeFile = "/etc/swarm.yaml"

func bootCommand(c Config) *cobra.Command {
	var path string
	cmd := &cobra.Command{
		Use:         "boot [OPTIONS]",
		Short:       "Run this machine as a node",
		Args:        dockercli.NoArgs,
		Annotations: map[string]string{apiclient.Local: ""},
		RunE: func(cmd *cobra.Command, _ []string) error {
			if c.Boot == nil {
				return errors.New("boot is not part of this build")
			}
			return ended(cmd.Context(), c.Boot(cmd.Context(), path))
		},
	}
	cmd.Flags().StringVar(&path, "config", nodeFile, "The node file")
	return cmd
}

func resetCommand(c Config) *cobra.Command {
	var path string
	var force, keep bool
	cmd := &cobra.Command{
		Use:         "reset [OPTIONS]",
		Short:       "Remove a stopped node from this machine: containers, networks and all data",
		Args:        dockercli.NoArgs,
		Annotations: map[string]string{apiclient.Local: ""},
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case c.Reset == nil || c.Halt == nil:
				return errors.New("reset is not part of this build")
			case keep:
				return ended(cmd.Context(), c.Halt(cmd.Context(), path))
			}
			if force {
				if err := c.Reset(cmd.Context(), path); err != nil {
					return ended(cmd.Context(), err)
				}
			}
			if text, err := config.ReadText(path); err == nil { // the reset reports a missing file
				_, _ = fmt.Fprintln(c.Stderr, config.AfterReset(text))
			}
			if !force {
				return errors.New("this permanently deletes the node's containers, volumes, images and swarm membership; use --force to confirm" + swarmVolumesLost(c, path))
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&path, "config", nodeFile, "The node file")
	cmd.Flags().BoolVarP(&force, "force", "f", false, "Confirm the reset")
	cmd.Flags().BoolVar(&keep, "keep-data", false, "Only stop the containers and remove the networks, as a shutdown would; they come back when the node starts")
	return cmd
}

// swarmVolumesLost returns a line that names the swarm's volumes on a node, or nothing.
func swarmVolumesLost(c Config, path string) string {
	if c.SwarmVolumes == nil {
		return ""
	}
	lost := c.SwarmVolumes(path)
	if len(lost) == 0 {
		return ""
	}
	return "\nIt also deletes this node's data of these swarm volumes: " + strings.Join(lost, ", ") + ". Drain the node first to move them."
}

func helloCommand(c Config) *cobra.Command {
	var listen string
	cmd := &cobra.Command{
		Use:         "hello [OPTIONS]",
		Short:       "Serve a test page that shows which client sent the request and which server answered it",
		Args:        dockercli.NoArgs,
		Annotations: map[string]string{apiclient.Local: ""},
		RunE: func(cmd *cobra.Command, _ []string) error {
			return ended(cmd.Context(), hello.Run(cmd.Context(), hello.Config{Listen: listen, Out: c.Stdout}))
		},
	}
	cmd.Flags().StringVar(&listen, "listen", ":80", "Address to listen on, for both TCP and UDP")
	return cmd
}

// ended returns err, or nil if the only reason is that ctx ended: that is how a
// server is stopped.
func ended(ctx context.Context, err error) error {
	if ctx.Err() != nil && (errors.Is(err, ctx.Err()) || errors.Is(err, context.Cause(ctx))) {
		return nil
	}
	return err
}

func checkCommand(docker command.Cli) *cobra.Command {
	return &cobra.Command{
		Use:               "check FILE",
		Short:             "Check a node file and report all its errors",
		Args:              dockercli.ExactArgs(1),
		Annotations:       map[string]string{apiclient.Local: ""},
		ValidArgsFunction: nodeFiles,
		RunE: func(_ *cobra.Command, args []string) error {
			if _, err := config.Load(args[0]); err != nil {
				return dockercli.StatusError{Cause: err, StatusCode: 2}
			}
			_, err := fmt.Fprintf(docker.Out(), "%s: no problems\n", args[0])
			return err
		},
	}
}

func showCommand(docker command.Cli) *cobra.Command {
	return &cobra.Command{
		Use:   "show [FILE]",
		Short: "Show a node file with its defaults filled in and its secrets hidden",
		Long: "Show a node file with its defaults filled in and its secrets hidden.\n\n" +
			"The file is " + nodeFile + " by default. The output is itself a node file.",
		Args:        dockercli.RequiresMaxArgs(1),
		Annotations: map[string]string{apiclient.Local: ""},

		ValidArgsFunction: nodeFiles,
		RunE: func(_ *cobra.Command, args []string) error {
			c, err := config.Load(append(args, nodeFile)[0])
			if err != nil {
				return dockercli.StatusError{Cause: err, StatusCode: 2}
			}
			text, err := c.YAML()
			if err != nil {
				return err
			}
			_, err = docker.Out().Write(text)
			return err
		},
	}
}

func nodeFiles(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return []string{"yaml", "yml"}, cobra.ShellCompDirectiveFilterFileExt
}
