package servicecmd

import (
	"cmp"
	"context"
	"maps"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/opts"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
)

// KeepLogOptions makes "service create" and "service update" obey --log-opt without --log-driver, as "run" does.
// Docker's commands drop it without a word.
func KeepLogOptions(cmd *cobra.Command, docker command.Cli) {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		given, _ := cmd.Flag("log-opt").Value.(*opts.ListOpts)
		wouldDrop := given.Len() > 0 && cmd.Flag("log-driver").Value.String() == ""
		if cli, ok := docker.(apiclient.Interceptor); ok && wouldDrop {
			defer cli.Intercept(logOptions{docker.Client(), opts.ConvertKVStringsToMap(given.GetSlice())})()
		}
		return run(cmd, args)
	}
}

// logOptions is a client that adds options to the log driver of a service.
type logOptions struct {
	client.APIClient
	options map[string]string
}

func (l logOptions) ServiceCreate(ctx context.Context, o client.ServiceCreateOptions) (client.ServiceCreateResult, error) {
	if err := l.addTo(ctx, &o.Spec.TaskTemplate); err != nil {
		return client.ServiceCreateResult{}, err
	}
	return l.APIClient.ServiceCreate(ctx, o)
}

func (l logOptions) ServiceUpdate(ctx context.Context, id string, o client.ServiceUpdateOptions) (client.ServiceUpdateResult, error) {
	if err := l.addTo(ctx, &o.Spec.TaskTemplate); err != nil {
		return client.ServiceUpdateResult{}, err
	}
	return l.APIClient.ServiceUpdate(ctx, id, o)
}

// addTo keeps the driver that the tasks would have without the options: their own, the swarm's, or else their node's.
func (l logOptions) addTo(ctx context.Context, task *swarm.TaskSpec) error {
	found, err := l.SwarmInspect(ctx, client.SwarmInspectOptions{})
	if err != nil {
		return err
	}
	present := cmp.Or(task.LogDriver, found.Swarm.Spec.TaskDefaults.LogDriver, &swarm.Driver{})
	task.LogDriver = &swarm.Driver{Name: present.Name, Options: map[string]string{}}
	maps.Copy(task.LogDriver.Options, present.Options)
	maps.Copy(task.LogDriver.Options, l.options)
	return nil
}
