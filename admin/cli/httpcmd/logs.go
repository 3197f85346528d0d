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

	"skep/admin/cli/api"
	"skep/admin/httpview"
	"skep/store/pace"
)

const (
	followInterval = time.Second
	askTimeout     = 5 * time.Second
	maxAsks        = 16
)

// source is a node whose requests are read.
type source struct {
	httpview.Node
	after   uint64
	failing bool
}

type line struct {
	httpview.Request
	node string
}

type logs struct {
	docker  command.Cli
	service string
	tail    int
	sources []*source
}

func logsCommand(docker command.Cli) *cobra.Command {
	l := logs{docker: docker}
	var follow bool
	cmd := &cobra.Command{
		Use: "logs [OPTIONS] [SERVICE]", Short: "Show the latest requests of all nodes", Args: dockercli.RequiresMaxArgs(1),

		DisableFlagsInUseLine: true,
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				l.service = args[0]
			}
			if err := l.open(c.Context()); err != nil {
				return err
			}
			err := l.print(c.Context())
			for l.tail = -1; err == nil && follow && pace.Pause(c.Context(), followInterval) == nil; {
				err = l.print(c.Context())
			}
			return err
		},
	}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "Go on with new requests")
	cmd.Flags().IntVarP(&l.tail, "tail", "n", 100, "Number of requests to begin with; -1 for all that the nodes remember")
	return cmd
}

func (l *logs) open(ctx context.Context) error {
	var status httpview.Status
	if err := api.Get(ctx, l.docker.Client(), httpview.StatusPath, &status); err != nil {
		return err
	}
	if !status.Enabled {
		return errors.New("the proxy is not enabled: run skep http enable")
	}
	if l.service != "" && !slices.ContainsFunc(status.Routes, func(r httpview.Route) bool { return r.Service == l.service }) {
		return fmt.Errorf("no service %q has a route: skep http ls shows those that do", l.service)
	}
	for _, n := range status.Nodes {
		l.sources = append(l.sources, &source{Node: n})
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
			_, _ = fmt.Fprintln(l.docker.Err(), api.Printable(fmt.Sprintf("the requests of %s are missing: %v", s.Name, failures[i])))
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
			r.Method, r.Host, r.Path, r.Status, r.Bytes, fmt.Sprintf("%.1fms", r.Duration.Seconds()*1000), cmp.Or(r.Service, "-"))
		if _, err := fmt.Fprintln(l.docker.Out(), api.Printable(text)); err != nil {
			return err
		}
	}
	return nil
}

func (l *logs) read(ctx context.Context, s *source) (lines []line, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var requests []httpview.Request
	path := api.Query(httpview.RequestsPath, "node", s.ID, "after", strconv.FormatUint(s.after, 10))
	if err := api.Get(ctx, l.docker.Client(), path, &requests); err != nil {
		return nil, err
	}
	for _, r := range requests {
		if s.after = r.Sequence; l.service == "" || r.Service == l.service {
			lines = append(lines, line{r, s.Name})
		}
	}
	return lines, nil
}
