package cli

import (
	"context"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
)

// obeyNoResolve makes "service update --no-resolve-image" leave a tag unpinned. docker's command never resolves the tag to a
// digest, so Skep's server does that for it. The server recognises the command by the parameter rollback=none, which no other
// client sends. To turn the lookup off, we therefore remove that parameter, which has no other effect.
func obeyNoResolve(cmd *cobra.Command, docker command.Cli) {
	cli, intercepts := docker.(apiclient.Interceptor)
	if !intercepts {
		return
	}
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if unpinned, _ := cmd.Flags().GetBool("no-resolve-image"); unpinned && cmd.Flags().Changed("image") { // docker defines it
			defer cli.Intercept(unresolved{docker.Client()})()
		}
		return run(cmd, args)
	}
}

// unresolved is a client that sends service updates without rollback=none.
type unresolved struct{ client.APIClient }

func (u unresolved) ServiceUpdate(ctx context.Context, id string, o client.ServiceUpdateOptions) (client.ServiceUpdateResult, error) {
	if o.Rollback == "none" {
		o.Rollback = ""
	}
	return u.APIClient.ServiceUpdate(ctx, id, o)
}
