package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"text/tabwriter"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
	"skep/admin/problems"
	"skep/store/schedule"
)

const acknowledgedRoute = "/skep/problems/accepted"

// ackCommand returns skep status ack. An acknowledged warning causes no alert until it changes, or until --for has
// passed.
func ackCommand(docker command.Cli) *cobra.Command {
	var period string
	var listOnly bool
	cmd := &cobra.Command{
		Use:   "ack [OPTIONS] PROBLEM [PROBLEM...]",
		Short: "Acknowledge warnings, by ID or kind, so that they trigger no alerts",
		RunE: func(cmd *cobra.Command, names []string) error {
			timed := cmd.Flags().Changed("for")
			length, valid := schedule.ParseDuration(period)
			switch {
			case listOnly && (len(names) > 0 || timed):
				return errors.New("--list cannot be combined with a problem or with --for")
			case listOnly:
				return listAcknowledgements(cmd.Context(), docker)
			case len(names) == 0:
				return errors.New("specify a problem: 'skep status' shows the ID of each warning, and 'skep status ack --list' shows the acknowledged ones")
			case timed && (!valid || length <= 0):
				return fmt.Errorf("invalid --for %q: expected a duration such as 12h or 7d", period)
			}
			var failures []error
			for _, name := range names {
				failures = append(failures, acknowledge(cmd.Context(), docker, problems.AcknowledgeRequest{Problem: name, For: length}))
			}
			return errors.Join(failures...)
		},
	}
	cmd.Flags().StringVar(&period, "for", "", "Acknowledge for this long, such as 12h or 7d (default: until the problem changes)")
	cmd.Flags().BoolVar(&listOnly, "list", false, "List the acknowledged problems")
	return cmd
}

// unackCommand returns skep status unack.
func unackCommand(docker command.Cli) *cobra.Command {
	return &cobra.Command{
		Use: "unack PROBLEM [PROBLEM...]", Short: "Remove the acknowledgement of warnings", Args: dockercli.RequiresMinArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			var failures []error
			for _, name := range names {
				failures = append(failures, unacknowledge(cmd.Context(), docker, name))
			}
			return errors.Join(failures...)
		},
	}
}

func acknowledge(ctx context.Context, docker command.Cli, req problems.AcknowledgeRequest) error {
	var a problems.Acknowledgement
	if err := apiclient.Post(ctx, docker.Client(), acknowledgedRoute, req, &a); err != nil {
		return err
	}
	_, err := fmt.Fprintf(docker.Out(), "%s is acknowledged until %s: %s\n", oneLine(a.ID), endOf(a), oneLine(a.What))
	return err
}

func unacknowledge(ctx context.Context, docker command.Cli, name string) error {
	if name == "" {
		return errors.New("the name of a problem is empty: run 'skep status ack --list' to see the IDs")
	}
	if err := apiclient.Call(ctx, docker.Client(), http.MethodDelete, acknowledgedRoute+"/"+url.PathEscape(name), nil); err != nil {
		return err
	}
	_, _ = fmt.Fprintln(docker.Out(), name)
	return nil
}

func listAcknowledgements(ctx context.Context, docker command.Cli) error {
	var all []problems.Acknowledgement
	if err := apiclient.Get(ctx, docker.Client(), acknowledgedRoute, &all); err != nil {
		return err
	}
	w := tabwriter.NewWriter(docker.Out(), 0, 8, 3, ' ', 0)
	_, _ = fmt.Fprintln(w, "ID\tKIND\tBY\tUNTIL\tPROBLEM")
	for _, a := range all {
		what := oneLine(a.What)
		if a.Absent {
			what += " (not occurring now)"
		}
		_, _ = fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", oneLine(a.ID), oneLine(string(a.Kind)), oneLine(a.By), endOf(a), what)
	}
	return w.Flush()
}

func endOf(a problems.Acknowledgement) string {
	if a.Until.IsZero() {
		return "it changes"
	}
	return a.Until.Local().Format("2006-01-02 15:04:05 MST")
}

// findAcknowledged returns the acknowledged problems that exist now. A node that is locked or older has none.
func (v view) findAcknowledged(ctx context.Context, c client.APIClient) (present []problems.Acknowledgement, err error) {
	if v.locked() {
		return nil, nil
	}
	var all []problems.Acknowledgement
	if err = apiclient.Get(ctx, c, acknowledgedRoute, &all); errors.Is(err, apiclient.ErrNoRoute) {
		return nil, nil
	}
	for _, a := range all {
		if !a.Absent {
			present = append(present, a)
		}
	}
	return present, err
}
