package cli

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/store/pace"
)

// nameAwaitedNodes makes "swarm ca --rotate" name the nodes that it waits for. Docker's progress only counts them.
func nameAwaitedNodes(cmd *cobra.Command, docker command.Cli) {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		isSet := func(flag string) bool { return cmd.Flag(flag).Value.String() == "true" }
		if showsProgress := isSet("rotate") && !isSet("detach") && !isSet("quiet"); !showsProgress {
			return run(cmd, args)
		}
		var reporting sync.WaitGroup
		defer reporting.Wait()
		ctx, cancel := context.WithCancel(cmd.Context())
		defer cancel()
		reporting.Go(func() { reportAwaitedNodes(ctx, docker) })
		if !docker.Out().IsTerminal() {
			return run(cmd, args)
		}
		// On a terminal Docker's progress bars would overwrite the names. Turning them off also drops the new certificate.
		_ = cmd.Flags().Set("quiet", "true") // docker defines it
		if err := run(cmd, args); err != nil {
			return err
		}
		reply, err := docker.Client().SwarmInspect(ctx, client.SwarmInspectOptions{})
		if err != nil {
			return err
		}
		_, err = fmt.Fprintln(docker.Out(), strings.TrimSpace(reply.Swarm.TLSInfo.TrustRoot))
		return err
	}
}

// reportAwaitedNodes prints the nodes whenever they change, until ctx ends.
func reportAwaitedNodes(ctx context.Context, docker command.Cli) {
	var last string
	for pace.Pause(ctx, time.Second) == nil {
		if line := describeWait(ctx, docker.Client()); line != "" && line != last {
			_, _ = fmt.Fprintln(docker.Err(), apiclient.Printable(line))
			last = line
		}
	}
}

// describeWait returns "" after an error: the command reports its own, and a Docker server has no /skep/swarm.
func describeWait(ctx context.Context, c client.APIClient) string {
	reply, err := c.SwarmInspect(ctx, client.SwarmInspectOptions{})
	if err != nil {
		return ""
	}
	var names []string
	if reply.Swarm.RootRotationInProgress {
		var state api.SwarmState
		if err := apiclient.Get(ctx, c, "/skep/swarm", &state); err != nil || state.CARotation == nil {
			return ""
		}
		for _, n := range state.CARotation.WaitingFor {
			names = append(names, n.Hostname)
		}
		return withNames("The CA rotation is waiting for %s", names)
	}
	// The swarm finishes without the nodes that are down, but Docker's command waits for every node.
	nodes, err := c.NodeList(ctx, client.NodeListOptions{})
	if err != nil {
		return ""
	}
	for _, n := range nodes.Items {
		if !reflect.DeepEqual(n.Description.TLSInfo, reply.Swarm.TLSInfo) {
			names = append(names, fmt.Sprintf("%s (%s)", cmp.Or(n.Description.Hostname, n.ID), n.Status.State))
		}
	}
	return withNames("The swarm uses the new CA. Still waiting for %s. Nodes renew their certificates when they reconnect, so it is safe to press Ctrl-C.", names)
}

// withNames formats the first few names, or returns "" if there are none.
func withNames(format string, names []string) string {
	const maxNames = 10
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	if len(names) > maxNames {
		names = append(names[:maxNames], fmt.Sprintf("and %d more", len(names)-maxNames))
	}
	return fmt.Sprintf(format, strings.Join(names, ", "))
}
