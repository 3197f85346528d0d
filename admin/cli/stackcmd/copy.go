package stackcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/store/pace"
)

// With --from, a deploy first has the swarm create its volumes with the data of another stack. The rest is an ordinary
// deploy: the server knows from those volumes that the stack is a copy, and keeps it apart from its source.

// copyPoll is how often a volume is read while it is being filled.
const copyPoll = 200 * time.Millisecond

func (in *input) copyOptions(cmd *cobra.Command, now time.Time) (o api.CopyOptions, err error) {
	o.SameVariables = in.sameVariables
	var hasTime bool
	o.From, o.AsOf, hasTime = strings.Cut(in.from, "@")
	if cmd.Flags().Changed("from") && o.From == "" || hasTime && o.AsOf == "" {
		return o, fmt.Errorf("--from: %.60q is not STACK, STACK@latest or STACK@TIME", in.from)
	}
	if o.AsOf != "latest" {
		o.At, err = apiclient.ParseTime("--from", o.AsOf, now)
	}
	return o, err
}

func (p *prepared) copyOptions() api.CopyOptions {
	o := p.server.copy
	o.EnvFiles = p.EnvFiles
	return o
}

// copyData returns when the stack's volumes have their data, except for dumps, whose volumes it returns.
func (p *prepared) copyData(ctx context.Context) (dumps []string, _ error) {
	converted, err := p.convert(ctx)
	if err != nil {
		return nil, err
	}
	var reply api.StackCopy
	err = apiclient.Post(ctx, p.server.docker.Client(), route(p.Name, "copy"), converted.request, &reply)
	if errors.Is(err, apiclient.ErrNoRoute) {
		err = errors.New("--from needs a newer version of Skep on the managers")
	}
	if err != nil {
		return nil, fmt.Errorf("nothing is deployed: %w", err)
	}
	printLines(p.server.docker.Out(), reply.Notes)
	if err = p.server.awaitData(ctx, reply.Volumes); err != nil {
		return nil, fmt.Errorf("nothing is deployed: %w", err)
	}
	return reply.Dumps, nil
}

func (s target) awaitData(ctx context.Context, volumes []string) error {
	for _, name := range volumes {
		if err := s.awaitVolume(ctx, name); err != nil {
			return fmt.Errorf("%w. To continue the copy, run the same command again", err)
		}
	}
	return nil
}

func (s target) awaitVolume(ctx context.Context, name string) error {
	var progress *apiclient.Progress
	var shown int64
	for {
		var v api.Volume
		if err := apiclient.Get(ctx, s.docker.Client(), "/skep/volumes/"+url.PathEscape(name), &v); err != nil {
			return fmt.Errorf("wait for volume %s: %w", name, err)
		}
		if v.Move != nil && v.Move.Done > shown {
			if progress == nil {
				progress = apiclient.NewProgress(s.docker, "Copying to "+name, v.Move.Total)
				defer progress.End()
			}
			progress.Add(v.Move.Done - shown)
			shown = v.Move.Done
		}
		if outcome := v.Outcome("", 0); outcome.Failed {
			return errors.New(apiclient.Printable(outcome.Text))
		} else if outcome.Done {
			return nil
		}
		if err := pace.Pause(ctx, copyPoll); err != nil {
			return err
		}
	}
}

// whileLoading calls follow, and stops it if a dump cannot be loaded. The release would wait for that volume forever.
func (s target) whileLoading(ctx context.Context, dumps []string, follow func(context.Context) error) error {
	following, stop := context.WithCancel(ctx)
	failure := make(chan error)
	go func() { // ends with stop
		err := s.awaitData(following, dumps)
		if following.Err() != nil {
			err = nil
		} else if err != nil {
			stop()
		}
		failure <- err
	}()
	err := follow(following)
	stop()
	return cmp.Or(<-failure, err)
}
