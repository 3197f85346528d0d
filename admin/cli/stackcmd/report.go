package stackcmd

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/release"
	"skep/store/object"
)

// lastLines is how much of a failing task's log is shown.
const lastLines = "15"

// report prints the result of a release, and returns an error unless it has succeeded. After a success that is where
// the new services can be reached. Otherwise it is a table of all services, and the end of the log of each failing task.
func (f *follower) report(ctx context.Context, r api.Release) error {
	if r.Outcome == object.Succeeded {
		f.printAddresses(ctx, r)
		for line := range strings.Lines(r.Error) {
			f.warn("unchanged " + line)
		}
		if r.Origin != 0 && len(r.Withheld) > 0 { // the rollback could not restore the files, so the newer code still runs
			return fmt.Errorf("the services of stack %s are rolled back%s", f.stack, withheldClause(r))
		}
		return nil
	}
	live := f.services(ctx)
	if !f.quiet {
		f.printTable(r)
	}
	for _, s := range r.Services {
		if lines := f.logOf(ctx, s.Task, live.Service(s.Name)); lines != "" {
			fmt.Fprintf(f.docker.Err(), "\nThe last lines of %s:\n", s.Name)
			for line := range strings.SplitSeq(lines, "\n") {
				fmt.Fprintln(f.docker.Err(), "  "+apiclient.Printable(strings.ReplaceAll(strings.TrimSuffix(line, "\r"), "\t", "    ")))
			}
		}
	}
	why := printableLines(strings.Join(append([]string{r.Error}, r.Withheld...), "\n"))
	switch {
	case r.Outcome == object.Superseded:
		return fmt.Errorf("stack %s was changed again before this release had succeeded or failed:\n%s", f.stack, why)
	case r.Origin != 0:
		return fmt.Errorf("the rollback of stack %s has failed:\n%s", f.stack, why)
	case slices.ContainsFunc(r.Services, isUnsent):
		return fmt.Errorf("stack %s is only partly deployed, and its other services stay as they were:\n%s", f.stack, why)
	}
	return fmt.Errorf("release %d of stack %s has failed:\n%s", r.Number, f.stack, why)
}

// printableLines is [apiclient.Printable] for a text whose line breaks are to stay.
func printableLines(text string) string {
	lines := strings.Split(text, "\n")
	for i := range lines {
		lines[i] = apiclient.Printable(lines[i])
	}
	return strings.Join(lines, "\n")
}

func (f *follower) services(ctx context.Context) release.State {
	services, _ := f.docker.Client().ServiceList(ctx, client.ServiceListOptions{Filters: ofStack(f.stack)}) // after an error, no address or log is shown
	return release.State{Services: services.Items}
}

// printAddresses says where the services that a release has created can be reached.
func (f *follower) printAddresses(ctx context.Context, r api.Release) {
	created := slices.DeleteFunc(slices.Clone(r.Services), func(s api.ReleaseService) bool { return s.Action != object.StepCreate })
	if f.quiet || len(created) == 0 {
		return
	}
	now := f.services(ctx)
	from := f.viewOfSwarm(ctx)
	for _, s := range created {
		live := now.Service(s.Name)
		if live == nil {
			continue
		}
		if list := from.addresses(*live); len(list) > 0 {
			fmt.Fprintln(f.docker.Out(), s.Name, "is at", strings.Join(list, ", "))
		}
	}
}

func (f *follower) printTable(r api.Release) {
	table := tabwriter.NewWriter(f.docker.Out(), 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "\nSERVICE\tSTATE")
	for _, s := range r.Services {
		if removed := s.Action == object.StepRemove && s.Sent; !removed {
			fmt.Fprintf(table, "%s\t%s\n", s.Name, brief(s.State))
		}
	}
	_ = table.Flush() // the returned error has the outcome, too
}

// brief returns the state of a service without its details.
func brief(state string) string {
	state, _, _ = strings.Cut(state, ": ")
	return apiclient.Printable(state)
}

// logOf returns the end of the log of a task, or "". task may be empty, and its service nil.
func (f *follower) logOf(ctx context.Context, task string, service *swarm.Service) string {
	const timeout, limit = 5 * time.Second, 64 << 10
	if task == "" || service == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	log, err := f.docker.Client().TaskLogs(ctx, task, client.TaskLogsOptions{ShowStdout: true, ShowStderr: true, Tail: lastLines})
	if err != nil {
		return ""
	}
	defer log.Close()
	var text bytes.Buffer
	if c := service.Spec.TaskTemplate.ContainerSpec; c != nil && c.TTY {
		_, _ = io.Copy(&text, io.LimitReader(log, limit)) // what has arrived is shown
	} else {
		_, _ = stdcopy.StdCopy(&text, &text, io.LimitReader(log, limit))
	}
	return strings.TrimSpace(text.String())
}
