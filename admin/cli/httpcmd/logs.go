package httpcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/store/pace"
)

const (
	followInterval = time.Second
	askTimeout     = 5 * time.Second
	// searchTimeout is for a question that may make a node read its whole access log.
	searchTimeout = 5 * time.Minute
	maxAsks       = 16
)

// source is a node whose requests are read.
type source struct {
	api.HTTPNode
	after   uint64
	failing bool
}

type line struct {
	api.HTTPRequest
	node string
}

type logs struct {
	docker  command.Cli
	filter  api.HTTPFilter
	tail    int
	wide    bool
	sources []*source
	// onDisk is set if the nodes keep an access log, and following once its lines are printed.
	onDisk, following bool
}

func logsCommand(docker command.Cli) *cobra.Command {
	l := logs{docker: docker}
	var follow bool
	var since, until, status, tail string
	cmd := &cobra.Command{
		Use: "logs [OPTIONS] [SERVICE]", Short: "Show the latest HTTP requests that the proxy served on all nodes", Args: dockercli.RequiresMaxArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				l.filter.Service = args[0]
			}
			if since != "" && !c.Flags().Changed("tail") {
				tail = "all"
			}
			if err := l.choose(since, until, status, tail, time.Now()); err != nil {
				return err
			}
			if err := l.open(c.Context()); err != nil {
				return err
			}
			err := l.print(c.Context())
			l.following = true
			for l.tail = -1; err == nil && follow && pace.Pause(c.Context(), followInterval) == nil; {
				err = l.print(c.Context())
			}
			return err
		},
	}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "Keep showing new requests")
	cmd.Flags().StringVarP(&tail, "tail", "n", "100", "Number of recent requests to show, or all, which is the default with --since")
	cmd.Flags().StringVar(&since, "since", "", "Only requests since a time (2026-12-27T09:30:00Z), or of the last 10m, 2h or 7d")
	cmd.Flags().StringVar(&until, "until", "", "Only requests before this time (same formats as --since)")
	cmd.Flags().StringVar(&status, "status", "", "Only requests with these codes or classes, such as 404,5xx")
	cmd.Flags().DurationVar(&l.filter.Slow, "slow", 0, "Only requests that took at least this long, such as 1s")
	cmd.Flags().BoolVar(&l.wide, "wide", false, "Also show the task that served each request, or why the proxy responded itself")
	return cmd
}

func (l *logs) choose(since, until, status, tail string, now time.Time) error {
	var errs [6]error
	l.filter.Since, errs[0] = apiclient.ParseTime("since", since, now)
	l.filter.Until, errs[1] = apiclient.ParseTime("until", until, now)
	l.filter.Statuses, errs[2] = api.ParseHTTPStatuses(status)
	if l.filter.Slow < 0 {
		errs[3] = errors.New("slow: want a duration such as 1s")
	}
	if !l.filter.Until.IsZero() && !l.filter.Since.Before(l.filter.Until) {
		errs[4] = errors.New("until: must be later than --since")
	}
	l.tail, errs[5] = parseTail(tail)
	return errors.Join(errs[:]...)
}

// parseTail returns a negative number for all.
func parseTail(text string) (int, error) {
	if text == "all" {
		return -1, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		return 0, fmt.Errorf("tail: %.20q is not a number, or all", text)
	}
	return n, nil
}

func (l *logs) open(ctx context.Context) error {
	var status api.HTTPStatus
	if err := apiclient.Get(ctx, l.docker.Client(), api.HTTPStatusPath, &status); err != nil {
		return err
	}
	if !status.Enabled {
		return errors.New("the proxy is not enabled: run 'skep http enable'")
	}
	l.onDisk = status.Settings.LogSize > 0
	service := l.filter.Service
	routed := slices.ContainsFunc(status.Routes, func(r api.HTTPRoute) bool { return r.Service == service })
	if service != "" && !routed {
		err := fmt.Errorf("no service %q has a route: run 'skep http ls' to list the routes", service)
		if !l.onDisk {
			return err
		}
		_, _ = fmt.Fprintln(l.docker.Err(), err) // the log outlasts a service, so it is read all the same
	}
	if !l.filter.Since.IsZero() && !l.onDisk {
		_, _ = fmt.Fprintln(l.docker.Err(), "The nodes remember only their latest requests. To keep more: skep http enable --access-log 100MB")
	}
	for _, n := range status.Nodes {
		l.sources = append(l.sources, &source{HTTPNode: n})
	}
	return nil
}

// print prints the requests that are new, and names each node that has begun to fail.
func (l *logs) print(ctx context.Context) error {
	read, failures := make([][]line, len(l.sources)), make([]error, len(l.sources))
	var g errgroup.Group
	g.SetLimit(maxAsks)
	for i, s := range l.sources {
		g.Go(func() error {
			read[i], failures[i] = l.read(ctx, s)
			return nil
		})
	}
	_ = g.Wait() // no function returns an error
	for i, s := range l.sources {
		if failures[i] != nil && !s.failing && ctx.Err() == nil {
			_, _ = fmt.Fprintln(l.docker.Err(), apiclient.Printable(fmt.Sprintf("cannot read the access log of %s: %v", s.Name, failures[i])))
		}
		s.failing = failures[i] != nil
	}
	lines := slices.Concat(read...)
	slices.SortStableFunc(lines, func(a, b line) int { return a.Time.Compare(b.Time) })
	if l.tail >= 0 {
		lines = lines[max(0, len(lines)-l.tail):]
	}
	for _, r := range lines {
		text := fmt.Sprintf("%s %s %s %s %s%s %d %d %s %s", r.Time.UTC().Format("2006-01-02T15:04:05.000Z"), r.node, r.Client,
			r.Method, r.Host, r.Path, r.Status, r.Bytes, milliseconds(r.Duration), cmp.Or(r.Service, "-"))
		if l.wide && r.Task != "" {
			text += fmt.Sprintf(" task=%.12s", r.Task)
		}
		if l.wide && r.Cause != "" {
			text += fmt.Sprintf(" cause=%q", r.Cause)
		}
		if _, err := fmt.Fprintln(l.docker.Out(), apiclient.Printable(text)); err != nil {
			return err
		}
	}
	return nil
}

// read returns a node's new requests. At first it goes back through the access log, a page at a time.
func (l *logs) read(ctx context.Context, s *source) ([]line, error) {
	if l.following {
		lines, _, err := l.ask(ctx, s, askTimeout, "after", strconv.FormatUint(s.after, 10))
		return lines, err
	}
	timeout := askTimeout
	if l.onDisk && s.Up && s.Error == "" {
		timeout = searchTimeout
	}
	var all []line
	for filter := l.filter; ; {
		most := api.MaxHTTPRequests
		if l.tail >= 0 {
			most = min(most, max(1, l.tail-len(all))) // one at least, to know where to follow from
		}
		lines, got, err := l.ask(ctx, s, timeout, append(filter.Params(), "tail", strconv.Itoa(most))...)
		all = slices.Concat(lines, all)
		if err != nil || got < api.MaxHTTPRequests || len(lines) == 0 || l.tail >= 0 && len(all) >= l.tail {
			return all, err
		}
		filter.Until = lines[0].Time
	}
}

// ask returns the requests of a reply that the filter selects, and the number of all.
func (l *logs) ask(ctx context.Context, s *source, timeout time.Duration, params ...string) (lines []line, got int, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var requests []api.HTTPRequest
	if err := apiclient.Get(ctx, l.docker.Client(), apiclient.Query(api.HTTPRequestsPath, append(params, "node", s.ID)...), &requests); err != nil {
		return nil, 0, err
	}
	for _, r := range requests {
		if s.after = max(s.after, r.Sequence); l.filter.Match(r.Service, r.Time, r.Status, r.Duration) {
			lines = append(lines, line{r, s.Name})
		}
	}
	return lines, len(requests), nil
}
