package stackcmd

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/cli/apiclient"
	"skep/store/object"
)

const (
	// patience is how long a service may fail while no other is starting. Programs often fail until
	// the database that they need has set itself up.
	patience = 30 * time.Second
	// calm is how long all services must have run for the wait to end well. docker's command takes five
	// seconds for each, one after the other, which is long for many and short for a program that starts slowly.
	calm = 10 * time.Second
	poll = 500 * time.Millisecond
	// lastLines is how much of a failing task's log is shown.
	lastLines = "15"
)

// watcher follows the services of a deployment that is waited for. docker's command would wait for
// ever for one that fails, and says nothing of the others.
type watcher struct {
	client client.APIClient
	out    command.Streams
	stack  string
	// services has the full names of those in the file.
	services []string
	earlier
	// ended has the new tasks that were seen to end. The swarm may keep too few of them.
	ended map[string]swarm.Task
}

// begin notes what the stack has before the deployment.
func (w *watcher) begin(ctx context.Context) error {
	services, tasks, err := w.list(ctx)
	w.ended = map[string]swarm.Task{}
	w.earlier = earlier{tasks: map[string]bool{}, updates: map[string]time.Time{}}
	for _, s := range services {
		w.updates[s.ID] = updateBegan(s)
	}
	for _, t := range tasks {
		w.tasks[t.ID] = true
	}
	return err
}

func (w *watcher) list(ctx context.Context) ([]swarm.Service, []swarm.Task, error) {
	services, noServices := w.client.ServiceList(ctx, client.ServiceListOptions{Filters: ofStack(w.stack)})
	tasks, noTasks := w.client.TaskList(ctx, client.TaskListOptions{Filters: ofStack(w.stack)})
	return services.Items, tasks.Items, cmp.Or(noServices, noTasks)
}

func (w *watcher) look(ctx context.Context) (all []outcome, _ error) {
	services, tasks, err := w.list(ctx)
	for _, t := range tasks {
		if !w.tasks[t.ID] && object.Ended(t.Status.State) {
			w.ended[t.ID] = t
		}
	}
	tasks = slices.DeleteFunc(tasks, func(t swarm.Task) bool { return w.ended[t.ID].ID != "" })
	tasks = slices.AppendSeq(tasks, maps.Values(w.ended))
	slices.SortFunc(services, func(a, b swarm.Service) int { return cmp.Compare(a.Spec.Name, b.Spec.Name) })
	for _, s := range services {
		if slices.Contains(w.services, s.Spec.Name) {
			all = append(all, w.outcomeOf(s, slices.DeleteFunc(slices.Clone(tasks), func(t swarm.Task) bool { return t.ServiceID != s.ID })))
		}
	}
	return all, err
}

// verdict decides when to stop waiting.
type verdict struct {
	// failingSince is by service. A task that keeps crashing runs now and then, so that does not take
	// the time back.
	failingSince map[string]time.Time
	// busy is when a service was last seen on its way.
	busy time.Time
}

func newVerdict(now time.Time) *verdict {
	return &verdict{failingSince: map[string]time.Time{}, busy: now}
}

// reached reports whether the outcomes are final. converged is set once docker's command has ended.
func (v *verdict) reached(all []outcome, converged bool, now time.Time) bool {
	some := func(c condition) bool {
		return slices.ContainsFunc(all, func(o outcome) bool { return o.condition == c })
	}
	for _, o := range all {
		if o.condition != failing {
			continue
		}
		if _, seen := v.failingSince[o.service.ID]; !seen || some(starting) {
			v.failingSince[o.service.ID] = now
		}
		if now.Sub(v.failingSince[o.service.ID]) >= patience {
			return true
		}
	}
	if some(failing) || some(starting) || some(waiting) {
		v.busy = now
		return some(failed)
	}
	if !converged && slices.ContainsFunc(all, func(o outcome) bool { return o.changing }) {
		v.busy = now
	}
	nothingNew := converged && !slices.ContainsFunc(all, func(o outcome) bool { return o.fresh })
	return some(failed) || nothingNew || now.Sub(v.busy) >= calm
}

// await returns the final outcomes. converged is closed when docker's command has ended.
func (w *watcher) await(ctx context.Context, converged <-chan struct{}) ([]outcome, error) {
	tick := time.NewTicker(poll)
	defer tick.Stop()
	for v := newVerdict(time.Now()); ; {
		select {
		case <-converged:
			converged = nil
		case <-tick.C:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		all, err := w.look(ctx)
		switch {
		case err != nil && converged == nil: // until then, docker's command decides whether the server is lost
			return nil, err
		case err == nil && v.reached(all, converged == nil, time.Now()):
			return all, nil
		}
	}
}

// report prints the outcomes, and returns an error if a service has failed.
func (w *watcher) report(ctx context.Context, all []outcome, quiet bool) error {
	var bad []string
	if !quiet {
		w.printTable(ctx, all)
	}
	for _, o := range all {
		if o.condition < failing {
			continue
		}
		bad = append(bad, fmt.Sprintf("service %s: %s", o.service.Spec.Name, apiclient.Printable(o.state)))
		if lines := w.logOf(ctx, o); lines != "" {
			fmt.Fprintf(w.out.Err(), "\nThe last lines of %s:\n", o.service.Spec.Name)
			for line := range strings.SplitSeq(lines, "\n") {
				fmt.Fprintln(w.out.Err(), "  "+apiclient.Printable(strings.ReplaceAll(strings.TrimSuffix(line, "\r"), "\t", "    ")))
			}
		}
	}
	if len(bad) == 0 {
		return nil
	}
	return fmt.Errorf("stack %s is deployed, but does not run as it should:\n%s", w.stack, strings.Join(bad, "\n"))
}

func (w *watcher) printTable(ctx context.Context, all []outcome) {
	nodes, _ := w.client.NodeList(ctx, client.NodeListOptions{}) // then ports are shown without an address
	table := tabwriter.NewWriter(w.out.Out(), 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "\nSERVICE\tSTATE\tADDRESS")
	for _, o := range all {
		host := ""
		if i := slices.IndexFunc(nodes.Items, func(n swarm.Node) bool { return n.ID == o.node }); i >= 0 {
			host = nodes.Items[i].Status.Addr
		}
		state, _, _ := strings.Cut(o.state, ": ")
		fmt.Fprintf(table, "%s\t%s\t%s\n", o.service.Spec.Name, apiclient.Printable(state), cmp.Or(strings.Join(addresses(o.service, host), ", "), "-"))
	}
	_ = table.Flush() // the error that follows says the same
}

// logOf returns the end of the log of the task that an outcome blames, or "".
func (w *watcher) logOf(ctx context.Context, o outcome) string {
	const timeout, limit = 5 * time.Second, 64 << 10
	if o.culprit == "" {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	log, err := w.client.TaskLogs(ctx, o.culprit, client.TaskLogsOptions{ShowStdout: true, ShowStderr: true, Tail: lastLines})
	if err != nil {
		return ""
	}
	defer log.Close()
	var text bytes.Buffer
	if c := o.service.Spec.TaskTemplate.ContainerSpec; c != nil && c.TTY {
		_, _ = io.Copy(&text, io.LimitReader(log, limit)) // what has arrived is shown
	} else {
		_, _ = stdcopy.StdCopy(&text, &text, io.LimitReader(log, limit))
	}
	return strings.TrimSpace(text.String())
}
