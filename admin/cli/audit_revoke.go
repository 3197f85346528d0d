package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"text/tabwriter"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
)

const revocations = "/skep/revocations"

// revokeCommand returns skep credentials revoke.
func revokeCommand(docker command.Cli) *cobra.Command {
	var force, list bool
	cmd := &cobra.Command{
		Use:   "revoke [OPTIONS] USER",
		Short: "Revoke a user's access to all nodes of the swarm",
		Long: "Revoke a user's access to all nodes of the swarm.\n\n" +
			"All certificates that were made for USER until now are refused, and their connections are closed. A certificate that is made later works.",
		Args: dockercli.RequiresMaxArgs(1),

		DisableFlagsInUseLine: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			if list == (len(args) == 1) {
				return errors.New("want the name of a user, or --list")
			}
			if list {
				return listRevoked(cmd.Context(), docker)
			}
			seen := isKnown(cmd.Context(), docker, args[0]) // first, because callers may revoke themselves
			var result api.Revoked
			if err := apiclient.Post(cmd.Context(), docker.Client(), revocations, api.Revoke{User: args[0], Time: time.Now(), Force: force}, &result); err != nil {
				return err
			}
			_, _ = fmt.Fprintf(docker.Out(), "%s is shut out of %d of %d nodes.\n", args[0], result.Nodes, result.Nodes+len(result.Missed))
			for _, name := range slices.Sorted(maps.Keys(result.Missed)) {
				_, _ = fmt.Fprintln(docker.Err(), apiclient.Printable(name+": "+result.Missed[name]))
			}
			if result.Restricted {
				_, _ = fmt.Fprintf(docker.Err(), "Until it has reached the leader, such a node admits only admins, to unlock and repair it. If %s is one, close its API port in the firewall until then.\n", args[0])
			} else if len(result.Missed) > 0 {
				_, _ = fmt.Fprintf(docker.Err(), "WARNING: such a node admits %s until it has reached a manager. To rule that out, close its API port in the firewall until then.\n", args[0])
			}
			if !seen {
				_, _ = fmt.Fprintf(docker.Err(), "WARNING: no node that answered has seen %s. If that is a typo, the user is not shut out: skep credentials ls shows the names.\n", args[0])
			}
			return nil
		},
	}
	cmd.Flags().BoolVarP(&force, "force", "f", false, "Revoke your own certificates, too")
	cmd.Flags().BoolVar(&list, "list", false, "List the revoked users")
	return cmd
}

// isKnown reports whether any node knows a certificate of the user, or a manager has recorded a request by them.
func isKnown(ctx context.Context, docker command.Cli, user string) bool {
	seen, _ := certificates(ctx, docker.Client(), io.Discard, nil) // after an error, the audit log decides
	if slices.ContainsFunc(seen, func(c api.UserCertificate) bool { return c.User == user }) {
		return true
	}
	records, _, _ := options{user: user, tail: 1}.collect(ctx, docker.Client(), io.Discard)
	return len(records) > 0
}

func listRevoked(ctx context.Context, docker command.Cli) error {
	var users api.Revocations
	if err := apiclient.Get(ctx, docker.Client(), revocations, &users); err != nil {
		return err
	}
	w := tabwriter.NewWriter(docker.Out(), 0, 8, 2, ' ', 0)
	_, _ = fmt.Fprintln(w, "USER\tREVOKED")
	for _, user := range slices.Sorted(maps.Keys(users)) {
		_, _ = fmt.Fprintf(w, "%s\t%s\n", apiclient.Printable(user), users[user].Local().Format(time.DateTime))
	}
	return w.Flush()
}
