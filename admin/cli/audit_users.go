package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"text/tabwriter"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
)

// access is a row of skep credentials ls: a user's certificate, with the State "valid", "revoked" or "expired".
type access struct {
	api.UserCertificate
	State string
}

// usersCommand returns skep credentials ls. It includes the certificates that this computer has made for the swarm.
func usersCommand(docker command.Cli) *cobra.Command {
	var format string
	cmd := &cobra.Command{
		Use:     "ls [OPTIONS]",
		Aliases: []string{"list"},
		Short:   "List who has access, with role, expiry and last use",
		Args:    dockercli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if format != "table" && format != "json" {
				return fmt.Errorf("invalid format %q: want table or json", format)
			}
			var revoked api.Revocations
			if err := apiclient.Get(cmd.Context(), docker.Client(), revocations, &revoked); err != nil {
				return err
			}
			all, err := certificates(cmd.Context(), docker.Client(), docker.Err(), issuedHere(docker))
			if err != nil {
				return err
			}
			return printAccess(docker.Out(), accessOf(all, revoked, time.Now()), format)
		},
	}
	cmd.Flags().StringVar(&format, "format", "table", `Format of the output: "table", or "json" with a certificate on each line`)
	return cmd
}

// certificates asks all nodes for the users' certificates that they know, and merges them into all. A node that does not answer
// causes a warning on notes. The only error is a server that keeps no such list.
func certificates(ctx context.Context, c client.APIClient, notes io.Writer, all []api.UserCertificate) (_ []api.UserCertificate, failed error) {
	ctx, cancel := context.WithTimeout(ctx, 2*listTimeout)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, n := range nodesOf(ctx, c, func(swarm.Node) bool { return true }) {
		asking.Go(func() {
			var list []api.UserCertificate
			err := apiclient.Get(ctx, c, apiclient.Query(api.UsersPath, "node", n.ref), &list)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case errors.Is(err, apiclient.ErrNoRoute) && n.ref == "":
				failed = errors.New("this node's version of Skep cannot list users: update it first")
			case err != nil:
				n.missed(notes, "users", err)
			}
			for _, each := range list {
				all = api.WithCertificate(all, each)
			}
		})
	}
	asking.Wait()
	return all, failed
}

func accessOf(all []api.UserCertificate, revoked api.Revocations, now time.Time) (list []access) {
	for _, c := range all {
		state := "valid"
		if until, ok := revoked[c.User]; ok && !c.Issued.After(until) { // a certificate issued after the revocation works
			state = "revoked"
		} else if now.After(c.Expires) {
			state = "expired"
		}
		list = append(list, access{c, state})
	}
	slices.SortFunc(list, func(a, b access) int { return cmp.Or(cmp.Compare(a.User, b.User), a.Issued.Compare(b.Issued)) })
	return list
}

func printAccess(out io.Writer, list []access, format string) error {
	if format == "json" {
		return apiclient.PrintJSONLines(out, list)
	}
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	_, _ = fmt.Fprintln(w, "USER\tROLE\tSTATE\tEXPIRES\tLAST USE")
	for _, a := range list {
		used := "never"
		if !a.LastUse.IsZero() {
			used = a.LastUse.Local().Format(time.DateTime)
		}
		_, _ = fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", apiclient.Printable(a.User), apiclient.Printable(a.Rights()), a.State, a.Expires.Local().Format(time.DateOnly), used)
	}
	return w.Flush()
}
