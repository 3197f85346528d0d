package volumehost

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/moby/moby/api/types/container"

	"skep/exec/stdio"
)

// withPipefail runs its argument so that a pipeline fails if any part does. Otherwise a dump that
// fails before "| gzip" succeeds. Debian's sh lacks that option, and its images have bash.
const withPipefail = `if (set -o pipefail) 2>/dev/null; then exec sh -e -o pipefail -c "$1"; fi
if command -v bash >/dev/null; then exec bash -e -o pipefail -c "$1"; fi
`

// These follow withPipefail, for an image that has no such shell.
const (
	withoutPipefail = `exec sh -e -c "$1"`
	refusePipeline  = `echo "this image has no shell that notices a failure within a pipeline: remove the pipeline, or install bash" >&2; exit 1`
)

// noPipeline matches the parts of a command in which a bar joins no commands.
const noPipeline = `\\.|'[^']*'|"(?:[^"\\]|\\.)*"|\|\|`

// command is a shell command from a volume's options, which dumps a database, loads a dump, or verifies restored
// data. It runs in a container of the volume's service, as with docker exec.
type command struct {
	// what names the command in errors, and text is the command itself.
	what, text string
	// stdin and stdout may be nil. Without stdout, errors show the end of that output, too.
	stdin  io.Reader
	stdout io.Writer
}

// line returns a command line that ends at the first failure. Otherwise a dump of two databases succeeds with one.
func (c command) line() []string {
	switch {
	case !strings.Contains(c.text, "|"):
		return []string{"sh", "-e", "-c", c.text}
	case strings.Contains(regexp.MustCompile(noPipeline).ReplaceAllString(c.text, ""), "|"):
		return []string{"sh", "-c", withPipefail + refusePipeline, "sh", c.text}
	}
	return []string{"sh", "-c", withPipefail + withoutPipefail, "sh", c.text} // the bar may be in "$(a | b)"
}

// exitError is the error of a command that has ended with a code other than 0.
type exitError struct {
	// what names the command, and output is the end of what it printed.
	what, output string
	code         int
}

func (e *exitError) Error() string {
	return fmt.Sprintf("%s exited with code %d: %q", e.what, e.code, e.output)
}

// run executes a command in the container id, and returns nil only if it has ended with code 0. A
// command that is interrupted is killed.
func (c command) run(ctx context.Context, containers Containers, id string) error {
	exec, err := containers.CreateExec(ctx, id, container.ExecCreateRequest{Cmd: c.line(), AttachStdin: c.stdin != nil, AttachStdout: true, AttachStderr: true})
	if err != nil {
		return fmt.Errorf("run %s: %w", c.what, err)
	}
	var output tail
	streams := stdio.Streams{Stdout: c.stdout, Stderr: &output}
	if c.stdout == nil {
		streams.Stdout = &output
	}
	if c.stdin != nil {
		streams.Stdin = c.stdin
	}
	if err = containers.StartExec(ctx, exec, false, 0, 0, streams); err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		// The command may still run, and hold a lock or a transaction in the database.
		return fmt.Errorf("run %s: %w", c.what, errors.Join(err, containers.KillExec(exec)))
	}
	switch end, err := containers.InspectExec(ctx, exec); {
	case err != nil:
		return fmt.Errorf("run %s: %w", c.what, err)
	case end.ExitCode == nil || end.Running:
		// Without an exit code, nothing says that a dump is complete.
		return errors.Join(fmt.Errorf("the output of %s was closed before the command exited, so it may be incomplete and the command counts as failed", c.what), containers.KillExec(exec))
	case *end.ExitCode != 0:
		return &exitError{what: c.what, code: *end.ExitCode, output: strings.TrimSpace(string(output))}
	}
	return nil
}

// tail keeps the end of what is written to it.
type tail []byte

func (t *tail) Write(p []byte) (int, error) {
	const keep = 400
	*t = append(*t, p...)
	*t = (*t)[max(0, len(*t)-keep):]
	return len(p), nil
}
