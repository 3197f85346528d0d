package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"text/tabwriter"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
)

const notifiers = "/skep/notifiers"

// notifyCommand returns skep notify.
func notifyCommand(docker command.Cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "notify",
		Short: "Post the swarm's problems to ntfy, Slack or a webhook",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return errors.New("unknown command for 'skep notify': expected add, ls, rm or test")
			}
			return nil
		},
		RunE: command.ShowHelp(docker.Err()),
	}
	cmd.AddCommand(addCommand(docker), &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List notifiers", Args: dockercli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return list(c.Context(), docker) },
	}, &cobra.Command{
		Use: "rm NAME [NAME...]", Aliases: []string{"remove"}, Short: "Remove notifiers", Args: dockercli.RequiresMinArgs(1),
		RunE: func(c *cobra.Command, names []string) error { return each(c.Context(), docker, names, remove) },
	}, &cobra.Command{
		Use: "test [NAME...]", Short: "Post a test message now, by default to all notifiers",
		RunE: func(c *cobra.Command, names []string) error { return test(c.Context(), docker, names) },
	})
	return cmd
}

func list(ctx context.Context, docker command.Cli) error {
	var all []api.Notifier
	if err := apiclient.Get(ctx, docker.Client(), notifiers, &all); err != nil {
		return err
	}
	w := tabwriter.NewWriter(docker.Out(), 0, 8, 3, ' ', 0)
	_, _ = fmt.Fprintln(w, "NAME\tFORMAT\tSERVER\tOPEN PROBLEMS\tERROR")
	for _, n := range all {
		if n.Error != "" {
			n.Error = fmt.Sprintf("since %s: %s", n.Failing.Local().Format(time.DateTime), n.Error)
		}
		_, _ = fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%s\n", apiclient.Printable(n.Name), apiclient.Printable(n.Format), apiclient.Printable(n.Server), n.Told, apiclient.Printable(n.Error))
	}
	return w.Flush()
}

// each calls do for all names, also after a failure.
func each(ctx context.Context, docker command.Cli, names []string, do func(context.Context, command.Cli, string) error) error {
	var failures []error
	for _, name := range names {
		err := api.CheckNotifierName(name)
		if err == nil {
			err = do(ctx, docker, name)
		}
		failures = append(failures, err)
	}
	return errors.Join(failures...)
}

func remove(ctx context.Context, docker command.Cli, name string) error {
	if err := apiclient.Call(ctx, docker.Client(), http.MethodDelete, notifiers+"/"+name, nil); err != nil {
		return err
	}
	_, _ = fmt.Fprintln(docker.Out(), name)
	return nil
}

func test(ctx context.Context, docker command.Cli, names []string) error {
	if len(names) == 0 {
		var all []api.Notifier
		if err := apiclient.Get(ctx, docker.Client(), notifiers, &all); err != nil {
			return err
		}
		for _, n := range all {
			names = append(names, n.Name)
		}
	}
	if len(names) == 0 {
		return errors.New("the swarm has no notifier: add one with 'skep notify add URL'")
	}
	return each(ctx, docker, names, testOne)
}

func testOne(ctx context.Context, docker command.Cli, name string) error {
	var answer api.NotifierAnswer
	if err := apiclient.Post(ctx, docker.Client(), notifiers+"/"+name+"/test", struct{}{}, &answer); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	_, err := fmt.Fprintln(docker.Out(), apiclient.Printable(strings.TrimSuffix(name+": "+answer.Status+": "+answer.Body, ": ")))
	return err
}
