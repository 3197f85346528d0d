package servicecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/cli/cli/command"
	"github.com/dustin/go-humanize/english"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/store/pace"
)

const (
	pollInterval = 250 * time.Millisecond
	// restTimeout limits the wait for a service whose tasks start or stop for other reasons.
	restTimeout = time.Minute
	// leaderTimeout limits the wait for a new leader.
	leaderTimeout = time.Minute
)

// RebalanceCommand returns skep service rebalance.
func RebalanceCommand(docker command.Cli) *cobra.Command {
	r := run{docker: docker}
	cmd := &cobra.Command{
		Use:   "rebalance [OPTIONS] [SERVICE...]",
		Short: "Spread the tasks of services evenly over the nodes",
		Long: "Spread the tasks of services evenly over the nodes. Without arguments, all services are rebalanced.\n\n" +
			"Tasks move one at a time, following the service's update order (stop-first or start-first). Tasks with volumes stay where they are. " +
			"If you interrupt the command, the move in progress is finished and no other is started.",
		RunE: func(cmd *cobra.Command, args []string) error { return r.services(cmd.Context(), args) },
	}
	cmd.Flags().BoolVarP(&r.detach, "detach", "d", false, "Exit immediately; the managers move the tasks in the background")
	return cmd
}

// RebalanceAll rebalances all services, and prints only those that have something to move.
func RebalanceAll(ctx context.Context, docker command.Cli) error {
	return (&run{docker: docker, quiet: true}).services(ctx, nil)
}

type run struct {
	docker        command.Cli
	detach, quiet bool
}

func (r *run) say(format string, args ...any) {
	_, _ = fmt.Fprintln(r.docker.Out(), apiclient.Printable(fmt.Sprintf(format, args...)))
}

func (r *run) services(ctx context.Context, names []string) error {
	if len(names) == 0 {
		list, err := r.docker.Client().ServiceList(ctx, client.ServiceListOptions{})
		if err != nil {
			return err
		}
		for _, svc := range list.Items {
			names = append(names, svc.Spec.Name)
		}
		if slices.Sort(names); len(names) == 0 && !r.quiet {
			r.say("The swarm has no services.")
		}
	}
	var failed []error
	for _, name := range names {
		switch err := r.service(ctx, name); {
		case errors.Is(err, apiclient.ErrNoRoute):
			return errors.New("this manager cannot rebalance services: it needs a newer version of Skep")
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil:
			failed = append(failed, fmt.Errorf("%s: %w", name, err))
		}
	}
	return errors.Join(failed...)
}

func (r *run) service(ctx context.Context, name string) error {
	for moved := 0; ; moved++ {
		reply, err := r.ask(ctx, name, moved > 0)
		switch {
		case err != nil:
			return err
		case r.detach && reply.Passes:
			r.say("%s: will be rebalanced later, because %s", name, reply.Reason)
		case len(reply.Moves) == 0 && moved > 0:
			r.say("%s: moved %s; %s", name, english.Plural(moved, "task", ""), reply.Reason)
		case len(reply.Moves) == 0 && !r.quiet:
			r.say("%s: nothing to move: %s", name, reply.Reason)
		case len(reply.Moves) > 0 && moved == 0:
			r.announce(name, reply.Moves)
		}
		if reply.Begun == "" {
			return nil
		}
		m := reply.Moves[0]
		if err = r.await(ctx, reply.Begun); err != nil {
			return fmt.Errorf("move %s to %s: %w", m.Slot, apiclient.Printable(m.To), err)
		}
		r.say("%s: runs on %s", m.Slot, m.To)
	}
}

func (r *run) announce(name string, moves []api.TaskMove) {
	count := english.Plural(len(moves), "task", "")
	if len(moves) == api.MaxMoves {
		count = "at least " + count
	}
	r.say("%s: moving %s", name, count)
	for _, m := range moves {
		r.say("  %s from %s to %s", m.Slot, m.From, m.To)
	}
}

// ask requests the next move, and waits while the service is busy. After a move that includes the old
// task's grace period and the delay of updates, so it may take much longer.
func (r *run) ask(ctx context.Context, name string, afterMove bool) (reply api.Rebalancing, err error) {
	path := apiclient.Query("/skep/services/"+url.PathEscape(name)+"/rebalance", "detach", fmt.Sprint(r.detach))
	deadline, said := time.Now().Add(restTimeout), ""
	if afterMove {
		deadline = deadline.Add(r.pauses(ctx, name))
	}
	backoff := pace.Backoff{First: pollInterval, Max: 5 * time.Second}
	for {
		reply = api.Rebalancing{}
		if err = apiclient.Post(ctx, r.docker.Client(), path, struct{}{}, &reply); err != nil || !reply.Passes || r.detach {
			return reply, err
		}
		if time.Now().After(deadline) {
			return reply, fmt.Errorf("not rebalanced, because %s: see 'skep service ps %s'", apiclient.Printable(reply.Reason), name)
		}
		wait := backoff.Next()
		if reply.Reason != said && wait > time.Second {
			said = reply.Reason
			r.say("%s: waiting, because %s", name, said)
		}
		if err = pace.Pause(ctx, wait); err != nil {
			return reply, err
		}
	}
}

// pauses returns how long a service may take between two moves by its own settings.
func (r *run) pauses(ctx context.Context, name string) (d time.Duration) {
	found, _ := r.docker.Client().ServiceInspect(ctx, name, client.ServiceInspectOptions{}) // the next request reports an error
	spec := found.Service.Spec
	if spec.UpdateConfig != nil {
		d += spec.UpdateConfig.Delay
	}
	if c := spec.TaskTemplate.ContainerSpec; c != nil && c.StopGracePeriod != nil {
		d += *c.StopGracePeriod
	}
	return d
}

// await waits until a new task runs.
func (r *run) await(ctx context.Context, id string) error {
	for answered := time.Now(); ; {
		found, err := r.docker.Client().TaskInspect(ctx, id, client.TaskInspectOptions{})
		switch t := found.Task; {
		case errdefs.IsNotFound(err):
			return errors.New("the new task no longer exists")
		case err != nil && time.Since(answered) > leaderTimeout:
			return err
		case err != nil:
		case t.DesiredState != swarm.TaskStateReady && t.DesiredState != swarm.TaskStateRunning:
			return errors.New(apiclient.Printable(cmp.Or(t.Status.Err, "the new task was stopped")))
		case t.Status.State == swarm.TaskStateRunning:
			return nil
		default:
			answered = time.Now()
		}
		if err = pace.Pause(ctx, pollInterval); err != nil {
			return err
		}
	}
}
