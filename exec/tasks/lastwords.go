package tasks

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"

	"skep/exec/logline"
	"skep/exec/taskerr"
	"skep/store/object"
)

const (
	// maxLastWords limits what a failed task keeps of its container's output, in bytes.
	maxLastWords = 200
	// lastLines is how many lines are searched for one that is not empty.
	lastLines = 5
	// lastWordsTimeout limits the search.
	lastWordsTimeout = 2 * time.Second
)

// exitOf returns nil for a container that exited with 0, else its error with the last line of its log.
func (c *Controller) exitOf(ctx context.Context, state *container.State) error {
	err := ended(state)
	if err == nil && stoppedWithMachine(c.a, state, bootTime()) {
		return &taskerr.ExitError{Cause: errMachineStopped}
	}
	// A server ends with 0 when it is told to, and has not done its work as a setup has.
	if err == nil && c.onlyReportsHealth() && c.x.WasStopped != nil && c.x.WasStopped(c.name) {
		return &taskerr.ExitError{Cause: errors.New("its container was stopped")}
	}
	if exit, ok := errors.AsType[*taskerr.ExitError](err); ok {
		exit.Detail = lastWords(object.LastLogLine, c.lastLogLine(ctx))
	}
	return err
}

// lastLogLine returns "" if the log is empty or cannot be read.
func (c *Controller) lastLogLine(ctx context.Context) (last string) {
	if c.x.Logs == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, lastWordsTimeout)
	defer cancel()
	for line, err := range c.x.Logs.Logs(ctx, c.name, logline.Query{Stdout: true, Stderr: true, Tail: lastLines}) {
		if err != nil {
			break
		}
		if text := strings.TrimSpace(string(line.Text)); text != "" {
			last = text
		}
	}
	return last
}

// healthOutput returns the output of a container's last failed health check, or "".
func healthOutput(state *container.State) (output string) {
	if state.Health == nil {
		return ""
	}
	for _, result := range state.Health.Log {
		if result.ExitCode != 0 {
			output = result.Output
		}
	}
	return lastWords(object.HealthCheckOutput, output)
}

// lastWords returns text on one short line after prefix, or "" if there is no text.
func lastWords(prefix, text string) string {
	text = strings.Join(strings.Fields(text), " ")
	if text == "" {
		return ""
	}
	if len(text) > maxLastWords {
		text = text[:maxLastWords] + "..."
	}
	return prefix + strings.ToValidUTF8(text, "")
}
