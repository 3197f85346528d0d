package projecttest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/client"

	"skep/appliance/e2e/nodetest"
	"skep/appliance/e2e/projecttest/standin"
)

// run is one Compose project that is deployed with a runner, Skep or Docker Compose. It tracks the project's
// containers across deployments, and talks to the stand-in program in them. A job is a service whose end another
// service waits for; its stand-in runs until the test has inspected it and tells it to exit.
type run struct {
	*Project
	runner Runner
	// running has the containers of the services that are no jobs.
	running map[string][]string
	// former has the containers to ignore: those of the previous deployment, and those of jobs that were visited.
	former map[string]bool
	// visitJob looks at the container of a job before that is told to end.
	visitJob func(ctx context.Context, service, id string)
	// output is what the last deployment has printed, and allOutput what all have.
	output, allOutput string
}

func newRun(p *Project, runner Runner) *run {
	return &run{Project: p, runner: runner, former: map[string]bool{}}
}

// ask hands a request to the main process of a container.
func (r *run) ask(ctx context.Context, id string, request standin.Request) (a standin.Answer, _ error) {
	ctx, cancel := context.WithTimeout(ctx, nodetest.Timeout)
	defer cancel()
	text, err := json.Marshal(request)
	if err != nil {
		return a, err
	}
	engine := r.runner.Engine()
	relay, err := engine.ExecCreate(ctx, id, client.ExecCreateOptions{Cmd: []string{standin.Relay, string(text)}, AttachStdout: true, AttachStderr: true})
	if err != nil {
		return a, err
	}
	stream, err := engine.ExecAttach(ctx, relay.ID, client.ExecAttachOptions{})
	if err != nil {
		return a, err
	}
	defer stream.Close()
	context.AfterFunc(ctx, stream.Close)
	var out bytes.Buffer
	if _, err = stdcopy.StdCopy(&out, &out, stream.Reader); err != nil {
		return a, err
	}
	if err = json.Unmarshal(out.Bytes(), &a); err != nil {
		return a, fmt.Errorf("the stand-in answers %q", &out)
	}
	return a, nil
}

// deploy returns once the command has succeeded, and every service runs in new containers.
func (r *run) deploy(ctx context.Context) error {
	for _, ids := range r.running {
		for _, id := range ids {
			r.former[id] = true
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// The command may wait for jobs, which only settle ends, so the two run side by side.
	ended, settled := make(chan struct{}), make(chan error)
	go func() { settled <- r.settle(ctx, ended) }()
	done := make(chan error)
	go func() {
		out, err := r.runner.up(ctx, r.Project).CombinedOutput()
		r.output = string(out)
		r.allOutput += r.output
		done <- err
	}()
	var err error
	select {
	case err = <-settled: // settle has given up, and the command still waits
		cancel()
		<-done //nolint:errcheck // the cancellation is its error
	case err = <-done:
		if close(ended); err != nil {
			cancel()
			<-settled //nolint:errcheck // likewise
		} else {
			err = <-settled
		}
	}
	if err != nil {
		const tail = 15
		lines := strings.Split(r.output, "\n")
		return fmt.Errorf("%w\nthe command's last lines:\n%s", err, strings.Join(lines[max(0, len(lines)-tail):], "\n"))
	}
	return nil
}

var errStuck = errors.New("nothing changes any more")

// settle polls until every service runs and, unless ended is nil, until that is closed because the command has ended.
// Meanwhile it ends the jobs. It fails if tasks keep failing, if nothing changes for too long, or at the time limit.
func (r *run) settle(ctx context.Context, ended <-chan struct{}) error {
	const (
		pause = time.Second
		// A chain of health checks takes minutes.
		longest, quiet = 10 * time.Minute, time.Minute
		crashLoop      = 3
	)
	before, err := r.runner.state(ctx, r.Project)
	start, lastChange := time.Now(), time.Now()
	for last := before; err == nil; time.Sleep(pause) {
		var now state
		if now, err = r.runner.state(ctx, r.Project); err != nil {
			break
		}
		if now.text != last.text || now.starting {
			last, lastChange = now, time.Now()
		}
		switch complete := r.take(ctx, now); {
		case complete && (ended == nil || isClosed(ended)):
			return nil
		case now.failures >= before.failures+crashLoop:
			return fmt.Errorf("tasks keep failing:\n%s", now.text)
		case !complete && time.Since(lastChange) > quiet:
			return fmt.Errorf("%w:\n%s", errStuck, now.text)
		case time.Since(start) > longest:
			return fmt.Errorf("it does not come to rest:\n%s", now.text)
		}
	}
	return err
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// take notes the new containers that run, visits and ends those of jobs, and reports whether every other service has
// all its replicas.
func (r *run) take(ctx context.Context, now state) bool {
	r.running = map[string][]string{}
	complete := true
	for name, s := range r.Services {
		ids := slices.DeleteFunc(now.running[name], func(id string) bool { return r.former[id] })
		if !r.isJob(name) {
			r.running[name], complete = ids, complete && len(ids) == s.replicas()
			continue
		}
		for _, id := range ids {
			r.former[id] = true
			r.visitJob(ctx, name, id)
			_, _ = r.ask(ctx, id, standin.Request{End: true}) // the container may end before its answer arrives
		}
	}
	return complete
}

// isData reports whether a mount is a volume or one of the project's paths. Others are the node's own
// files, which a stand-in leaves alone.
func (r *run) isData(m mount) bool {
	return m.Type == "volume" || m.Type == "bind" && r.local(m.Source) != ""
}
