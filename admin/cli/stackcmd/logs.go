package stackcmd

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"
)

// The API has a log for each service, but none for a stack. skep stack logs therefore opens the logs of all the
// stack's services, and merges their lines. It always asks for timestamps, to order the lines, and for details,
// which name the task that wrote each line.

func logsCommand(docker command.Cli) *cobra.Command {
	o := client.ServiceLogsOptions{ShowStdout: true, ShowStderr: true, Timestamps: true, Details: true}
	var withTimes bool
	cmd := &cobra.Command{
		Use:   "logs [OPTIONS] STACK [SERVICE...]",
		Short: "Show the logs of a stack's services, ordered by time",
		Args:  dockercli.RequiresMinArgs(1),

		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, c := cmd.Context(), docker.Client()
			services, err := servicesOf(ctx, c, args[0], args[1:])
			if err != nil {
				return err
			}
			return readLogs(ctx, c, services, o, linePrinter(ctx, docker, lineFormat{withTimes: withTimes}))
		},
	}
	cmd.Flags().BoolVarP(&o.Follow, "follow", "f", false, "Follow the log output of the stack's current services")
	cmd.Flags().StringVar(&o.Since, "since", "", "Show the logs since a time, such as 24h or 2026-01-02T13:00:00Z, including those of stopped tasks")
	cmd.Flags().StringVar(&o.Until, "until", "", "Show the logs up to a time")
	cmd.Flags().StringVarP(&o.Tail, "tail", "n", "all", "Number of lines to show from the end of each task's log")
	cmd.Flags().BoolVarP(&withTimes, "timestamps", "t", false, "Show the time of each line")
	return cmd
}

// lineFormat says what comes before the text of a line. raw leaves out the task.
type lineFormat struct{ withTimes, raw bool }

func linePrinter(ctx context.Context, docker command.Cli, format lineFormat) func(logLine) error {
	names := taskNames{client: docker.Client(), known: map[string]string{}}
	return func(l logLine) error {
		text := l.text
		if !format.raw {
			text = names.of(ctx, l) + "    | " + text
		}
		if format.withTimes {
			text = l.stamp + " " + text
		}
		_, err := io.WriteString(docker.Out(), text)
		return err
	}
}

// ExtendServiceLogs lets "service logs" read the logs that nodes keep of a removed service. docker's command gives up
// when it cannot inspect the service.
func ExtendServiceLogs(root *cobra.Command, docker command.Cli) {
	cmd, _, err := root.Find([]string{"service", "logs"})
	if err != nil {
		return
	}
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		runErr := run(cmd, args)
		if runErr == nil || !strings.HasPrefix(runErr.Error(), "no such task or service") {
			return runErr
		}
		flag := func(name string) string { return cmd.Flag(name).Value.String() }
		const always = "1" // Unix time; only a request with a start reads kept logs
		o := client.ServiceLogsOptions{ShowStdout: true, ShowStderr: true, Timestamps: true, Details: true, Since: cmp.Or(flag("since"), always), Tail: flag("tail")}
		removed := swarm.Service{ID: args[0], Spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Name: args[0]}}}
		show := linePrinter(cmd.Context(), docker, lineFormat{withTimes: flag("timestamps") == "true", raw: flag("raw") == "true"})
		err := readLogs(cmd.Context(), docker.Client(), []swarm.Service{removed}, o, show)
		if errdefs.IsNotFound(err) {
			return runErr
		} else if err == nil {
			fmt.Fprintf(docker.Err(), "Service %s was removed. These are the logs that its nodes still keep.\n", args[0])
		}
		return err
	}
}

// servicesOf returns the services of a stack, or those of them that are named with or without its prefix.
func servicesOf(ctx context.Context, c client.APIClient, name string, only []string) ([]swarm.Service, error) {
	list, err := c.ServiceList(ctx, client.ServiceListOptions{Filters: ofStack(name)})
	switch {
	case err != nil:
		return nil, err
	case len(list.Items) == 0:
		return nil, fmt.Errorf("there is no stack %s: run 'skep stack ls' to list the stacks", name)
	case len(only) == 0:
		return list.Items, nil
	}
	var chosen []swarm.Service
	for _, want := range only {
		i := slices.IndexFunc(list.Items, func(s swarm.Service) bool { return s.Spec.Name == want || s.Spec.Name == name+"_"+want })
		if i < 0 {
			return nil, fmt.Errorf("stack %s has no service %s: run 'skep stack services %[1]s' to list its services", name, want)
		}
		chosen = append(chosen, list.Items[i])
	}
	return chosen, nil
}

// logLine is a line of a service's log.
type logLine struct {
	at                            time.Time
	service, stamp, details, text string
}

// readLogs calls show for each line of the services' logs, never concurrently. With o.Follow the lines come as they
// arrive, since waiting for a quiet service would hold up the others. Otherwise they are ordered by time.
func readLogs(ctx context.Context, c client.APIClient, services []swarm.Service, o client.ServiceLogsOptions, show func(logLine) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	readers, ctx := errgroup.WithContext(ctx)
	var logs []chan logLine
	for _, s := range services {
		body, err := openLog(ctx, c, s, o)
		if err != nil {
			return fmt.Errorf("%s: %w", s.Spec.Name, err)
		}
		defer func() { _ = body.Close() }()
		lines := make(chan logLine, 64)
		logs = append(logs, lines)
		readers.Go(func() error {
			defer close(lines)
			return readLog(ctx, body, s, lines)
		})
	}
	if !o.Follow {
		readers.Go(func() error { return showInOrder(logs, show) })
		return readers.Wait()
	}
	var showing sync.Mutex
	for i := range logs {
		readers.Go(func() error {
			return showInOrder(logs[i:i+1], func(l logLine) error {
				showing.Lock()
				defer showing.Unlock()
				return show(l)
			})
		})
	}
	return readers.Wait()
}

// showInOrder merges logs by time: it repeatedly shows the earliest of their next lines.
func showInOrder(logs []chan logLine, show func(logLine) error) error {
	heads := map[chan logLine]logLine{}
	advance := func(log chan logLine) {
		delete(heads, log)
		if l, ok := <-log; ok {
			heads[log] = l
		}
	}
	for _, log := range logs {
		advance(log)
	}
	for len(heads) > 0 {
		var first chan logLine
		for log, l := range heads {
			if first == nil || l.at.Before(heads[first].at) {
				first = log
			}
		}
		if err := show(heads[first]); err != nil {
			return err
		}
		advance(first)
	}
	return nil
}

// openLog returns the log of a service. Unless it is followed, the log is first read whole into a temporary file. A
// node sends only a limited number of logs at a time, so logs that stayed open during the merge could keep the
// remaining ones from ever starting.
func openLog(ctx context.Context, c client.APIClient, s swarm.Service, o client.ServiceLogsOptions) (io.ReadCloser, error) {
	body, err := c.ServiceLogs(ctx, s.ID, o)
	if err != nil || o.Follow {
		return body, err
	}
	defer func() { _ = body.Close() }()
	f, err := os.CreateTemp("", "skep-log-")
	if err != nil {
		return nil, err
	}
	_ = os.Remove(f.Name()) // fails on Windows, where spool.Close removes the file
	if _, err = io.Copy(f, body); err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, errors.Join(err, spool{f}.Close())
	}
	return spool{f}, nil
}

// spool is a temporary file that is removed when it is closed.
type spool struct{ *os.File }

func (s spool) Close() error {
	defer func() { _ = os.Remove(s.Name()) }()
	return s.File.Close()
}

// readLog parses the log of a service, and sends its lines to a channel.
func readLog(ctx context.Context, body io.Reader, s swarm.Service, to chan<- logLine) error {
	from := body
	if spec := s.Spec.TaskTemplate.ContainerSpec; spec == nil || !spec.TTY { // stdout and stderr are multiplexed
		r, w := io.Pipe()
		defer func() { _ = r.Close() }()
		go func() { // ends when either side is closed
			_, err := stdcopy.StdCopy(w, w, body)
			w.CloseWithError(err)
		}()
		from = r
	}
	for in := bufio.NewReader(from); ; {
		text, err := in.ReadString('\n')
		if text != "" {
			select {
			case to <- parseLine(s.Spec.Name, text):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if err == io.EOF {
			return nil
		} else if err != nil {
			return fmt.Errorf("%s: %w", s.Spec.Name, err)
		}
	}
}

// parseLine reads "TIME DETAILS TEXT". Anything else is text.
func parseLine(service, text string) logLine {
	text = strings.TrimSuffix(text, "\n") + "\n"
	if parts := strings.SplitN(text, " ", 3); len(parts) == 3 {
		if at, err := time.Parse(time.RFC3339Nano, parts[0]); err == nil {
			return logLine{at: at, service: service, stamp: parts[0], details: parts[1], text: parts[2]}
		}
	}
	return logLine{service: service, text: text}
}

// taskNames finds the prefix of a line, SERVICE.SLOT.TASK@NODE, as in docker service logs. known caches the prefixes
// by the lines' details.
type taskNames struct {
	client client.APIClient
	known  map[string]string
}

func (n taskNames) of(ctx context.Context, l logLine) string {
	if l.details == "" {
		return l.service
	}
	if name, ok := n.known[l.details]; ok {
		return name
	}
	details, _ := url.ParseQuery(strings.ReplaceAll(l.details, ",", "&")) // what it can read is enough
	task, node := details.Get("com.docker.swarm.task.id"), details.Get("com.docker.swarm.node.id")
	// A task or a node that is gone by now still has its ID.
	t, _ := n.client.TaskInspect(ctx, task, client.TaskInspectOptions{})
	host, _ := n.client.NodeInspect(ctx, node, client.NodeInspectOptions{})
	n.known[l.details] = fmt.Sprintf("%s.%d.%.12s@%s", l.service, t.Task.Slot, task, cmp.Or(host.Node.Description.Hostname, node))
	return n.known[l.details]
}
