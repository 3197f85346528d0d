package builder

import (
	"context"
	"errors"
	"sync"
	"unicode/utf8"

	"github.com/moby/moby/api/types/container"

	"skep/exec/buildspec"
	"skep/exec/stdio"
)

// follow starts a container, sends its output to the client, and returns its exit code.
func (j *job) follow(ctx context.Context, id string) (int, error) {
	wait, err := j.cfg.Containers.Wait(ctx, id, container.WaitConditionNextExit)
	if err != nil {
		return 0, err
	}
	var (
		starting sync.WaitGroup
		startErr error
	)
	attached, detach := context.WithCancel(ctx)
	defer detach()
	err = j.cfg.Containers.Attach(attached, id, stdio.Streams{
		Stdout: &output{send: j.progress, kind: buildspec.Stdout},
		Stderr: &output{send: j.progress, kind: buildspec.Stderr},
		Attached: func() {
			starting.Go(func() {
				if startErr = j.cfg.Containers.Start(ctx, id); startErr != nil {
					detach()
				}
			})
		},
	})
	if starting.Wait(); startErr != nil {
		return 0, startErr
	}
	if err != nil {
		return 0, err
	}
	end, err := wait(ctx)
	if err == nil && end.Error != nil {
		err = errors.New(end.Error.Message)
	}
	return int(end.StatusCode), err
}

// output sends what is written to it as events. JSON cannot carry half a character, so that
// waits for the next write.
type output struct {
	send func(buildspec.Event)
	kind buildspec.EventKind
	rest []byte
}

func (o *output) Write(p []byte) (int, error) {
	o.rest = append(o.rest, p...)
	whole := max(len(o.rest)-utf8.UTFMax, 0)
	for utf8.FullRune(o.rest[whole:]) {
		whole++
	}
	if whole > 0 {
		o.send(buildspec.Event{Kind: o.kind, Text: string(o.rest[:whole])})
	}
	o.rest = o.rest[whole:]
	return len(p), nil
}
