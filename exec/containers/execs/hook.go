package execs

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/moby/moby/api/types/container"

	"skep/exec/containers/record"
	"skep/exec/stdio"
	"skep/store/labelspec"
)

// hookOutput is how many bytes of a failed hook's output its error has.
const hookOutput = 512

// RunHook executes a hook, and returns an error unless it exits with 0. If ctx ends first, the hook is killed.
func (ex *Executor) RunHook(ctx context.Context, c Container, h labelspec.Hook) error {
	x := &execution{id: record.NewID(), inst: c, internal: true, req: container.ExecCreateRequest{
		Cmd: h.Command, User: h.User, Privileged: h.Privileged, WorkingDir: h.WorkingDir, Env: h.Environment,
		AttachStdout: true, AttachStderr: true,
	}}
	out := &tail{}
	err := ex.runExec(ctx, x, [2]uint{}, stdio.Streams{Stdout: out, Stderr: out}, false)
	x.mu.Lock()
	code, pid := x.code, x.pid
	x.mu.Unlock()
	switch {
	case code == nil && ctx.Err() != nil:
		return errors.Join(fmt.Errorf("was killed: %w", context.Cause(ctx)), ex.Procs.KillSession(c.Record().ID, pid))
	case err != nil:
		return fmt.Errorf("could not run: %w", err)
	case code == nil:
		return errors.New("has ended without an exit status")
	case *code != 0:
		return fmt.Errorf("exited with status %d%s", *code, out.suffix())
	}
	return nil
}

// tail keeps the end of what is written to it.
type tail struct{ last []byte }

func (t *tail) Write(p []byte) (int, error) {
	t.last = append(t.last, p...)
	t.last = t.last[max(0, len(t.last)-hookOutput):]
	return len(p), nil
}

// suffix returns the output as one line after a colon, or "" if there is none.
func (t *tail) suffix() string {
	words := strings.Fields(strings.ToValidUTF8(string(t.last), ""))
	if len(words) == 0 {
		return ""
	}
	return ": " + strings.Join(words, " ")
}
