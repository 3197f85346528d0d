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
			"All certificates issued to USER so far are rejected, and their connections are closed. Certificates that are issued later are not affected.",
		Args: dockercli.RequiresMaxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if list == (len(args) == 1) {
				return errors.New("specify either a user name or --list")
			}
			if list {
				return listRevoked(cmd.Context(), docker)
			}
			roles := rolesOf(cmd.Context(), docker, args[0]) // first, because callers may revoke themselves
			var result api.Revoked
			if err := apiclient.Post(cmd.Context(), docker.Client(), revocations, api.Revoke{User: args[0], Time: time.Now(), Force: force}, &result); err != nil {
				return err
			}
			_, _ = fmt.Fprintf(docker.Out(), "Revoked the access of %s on %d of %d nodes.\n", args[0], result.Nodes, result.Nodes+len(result.Missed))
			for _, name := range slices.Sorted(maps.Keys(result.Missed)) {
				_, _ = fmt.Fprintln(docker.Err(), apiclient.Printable(name+": "+result.Missed[name]))
			}
			if result.Restricted {
				_, _ = fmt.Fprintf(docker.Err(), "The nodes listed above accept only admins until they reconnect to the leader. If %s is an admin, block their API port in the firewall until then.\n", args[0])
			} else if len(result.Missed) > 0 {
				_, _ = fmt.Fprintf(docker.Err(), "WARNING: the nodes listed above still accept %s until they reconnect to a manager. To prevent that, block their API port in the firewall until then.\n", args[0])
			}
			if slices.Contains(roles, "admin") {
				_, _ = fmt.Fprintf(docker.Err(), keptByAdmin, apiclient.Printable(args[0]))
			}
			if len(roles) == 0 {
				_, _ = fmt.Fprintf(docker.Err(), "WARNING: no node that responded knows a user named %s. If that is a typo, the user still has access; run 'skep credentials ls' to list the names.\n", args[0])
			}
			return nil
		},
	}
	cmd.Flags().BoolVarP(&force, "force", "f", false, "Revoke your own certificates, too")
	cmd.Flags().BoolVar(&list, "list", false, "List the revoked users")
	return cmd
}

// keptByAdmin names what still lets a revoked admin in.
const keptByAdmin = `As an admin, %[1]s may have kept the following credentials, which still work. Replace them:
  the join tokens              skep swarm join-token --rotate manager; skep swarm join-token --rotate worker
  the unlock key, if any       skep swarm unlock-key --rotate
  the root CA, from a backup   skep swarm ca --rotate
  secrets and backup targets   skep secret ls  # then skep secret update NAME FILE
  other users and nodes        skep credentials ls; skep node ls  # revoke or remove those that you do not know
  the key of the users' CA     see "If a CA's key is lost" in docs/access.md
To see what %[1]s has done: skep audit --user %[1]s
`

// rolesOf returns the roles in the user's certificates that any node knows, or else in their last recorded request.
func rolesOf(ctx context.Context, docker command.Cli, user string) (roles []string) {
	seen, _ := certificates(ctx, docker.Client(), io.Discard, nil) // after an error, the audit log decides
	for _, c := range seen {
		if c.User == user {
			roles = append(roles, c.Role)
		}
	}
	if len(roles) > 0 {
		return roles
	}
	records, _, _ := options{user: user, tail: 1}.collect(ctx, docker.Client(), io.Discard)
	for _, r := range records {
		roles = append(roles, r.Role)
	}
	return roles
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
