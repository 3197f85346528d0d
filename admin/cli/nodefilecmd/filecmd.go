// Package nodefilecmd implements "skep node-file", which shows and changes the configuration of a running node. The
// node rolls a change back unless it is confirmed, so after sending one, the command reconnects and confirms it
// (trial.go).
package nodefilecmd

import (
	"fmt"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
)

const route = "/skep/node-file"

// Command returns skep node-file with its subcommands.
func Command(docker command.Cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "node-file",
		Short: "Show and change the node file (configuration) of a running node",
		Long: "Show and change the node file (configuration) of a running node.\n\n" +
			"So that a mistake cannot lock you out, a change is on trial until this command has reconnected to the node and confirmed it. Without that confirmation, the node rolls the change back automatically.",
		Args: dockercli.NoArgs,
		RunE: command.ShowHelp(docker.Err()),
	}
	cmd.AddCommand(getCommand(docker), editCommand(docker), applyCommand(docker), historyCommand(docker), rollbackCommand(docker), confirmCommand(docker))
	return cmd
}

// explained replaces the error of a node that does not have the routes.
func explained(err error) error {
	return apiclient.IfNoRoute(err, "this node's version of Skep cannot change its node file: update it first")
}

func getCommand(docker command.Cli) *cobra.Command {
	var nodes selection
	var secrets bool
	var revision int
	cmd := &cobra.Command{
		Use:   "get [OPTIONS]",
		Short: "Show a node file, with placeholders for its secrets",
		Args:  dockercli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return nodes.show(cmd.Context(), docker, func(n node) error {
				var file api.NodeFile
				path := apiclient.Query(route, "node", n.ref, "revision", strconv.Itoa(revision), "secrets", map[bool]string{true: "1"}[secrets])
				if err := apiclient.Get(cmd.Context(), docker.Client(), path, &file); err != nil {
					return err
				}
				if nodes.all {
					_, _ = fmt.Fprintf(docker.Out(), "--- # %s\n", apiclient.Printable(n.name))
				}
				printLines(docker.Err(), file.Note)
				printLines(docker.Out(), file.Text)
				return nil
			})
		},
	}
	nodes.flags(cmd, "Show the node files of all nodes in the swarm")
	cmd.Flags().BoolVar(&secrets, "secrets", false, "Show keys, tokens and passwords")
	cmd.Flags().IntVar(&revision, "revision", 0, "Show an older revision, by its number in the history")
	return cmd
}

func historyCommand(docker command.Cli) *cobra.Command {
	var nodes selection
	cmd := &cobra.Command{
		Use:   "history [OPTIONS]",
		Short: "List the revisions of a node file",
		Args:  dockercli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return nodes.show(cmd.Context(), docker, func(n node) error {
				var list []api.NodeFileRevision
				var trials api.NodeFileTrials
				if err := apiclient.Get(cmd.Context(), docker.Client(), apiclient.Query(route+"/history", "node", n.ref), &list); err != nil {
					return err
				}
				if err := apiclient.Get(cmd.Context(), docker.Client(), apiclient.Query(route+"/trial", "node", n.ref), &trials); err != nil {
					return err
				}
				if nodes.all {
					_, _ = fmt.Fprintf(docker.Out(), "%s:\n", apiclient.Printable(n.name))
				}
				return printHistory(docker, list, trials)
			})
		},
	}
	nodes.flags(cmd, "List the revisions of all nodes in the swarm")
	return cmd
}

func printHistory(docker command.Cli, list []api.NodeFileRevision, trials api.NodeFileTrials) error {
	w := tabwriter.NewWriter(docker.Out(), 0, 8, 2, ' ', 0)
	_, _ = fmt.Fprintln(w, "REVISION\tTIME\tBY\tSTATE\tCHANGED")
	for _, r := range list {
		state := "not proven"
		if r.Current {
			state = "current"
		} else if r.Good {
			state = "good"
		}
		_, _ = fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%s\n", r.Number, r.Time.Local().Format(time.DateTime), apiclient.Printable(r.By), state, apiclient.Printable(strings.Join(r.Keys, ", ")))
	}
	switch {
	case trials.Now != nil:
		_, _ = fmt.Fprintf(w, "\nA change is on trial, and will be rolled back in %v unless it is confirmed.\n", trials.Now.Left.Round(time.Second))
	case trials.Last.Reason != "":
		_, _ = fmt.Fprintf(w, "\nThe last change was rolled back: %s\n", apiclient.Printable(trials.Last.Reason))
	}
	return w.Flush()
}

func confirmCommand(docker command.Cli) *cobra.Command {
	var node string
	cmd := &cobra.Command{
		Use:   "confirm [OPTIONS]",
		Short: "Confirm a change that is on trial, for example after it changed the node's address",
		Args:  dockercli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := apiclient.Post(cmd.Context(), docker.Client(), apiclient.Query(route+"/confirm", "node", node), nil, nil); err != nil {
				return explained(err)
			}
			_, err := fmt.Fprintln(docker.Out(), "The change is confirmed.")
			return err
		},
	}
	apiclient.NodeFlag(cmd, &node)
	return cmd
}
