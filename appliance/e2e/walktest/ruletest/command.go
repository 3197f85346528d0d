package ruletest

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"
)

// command is a command line that was typed.
type command struct {
	line string
	kill context.CancelFunc
	// succeeded and hung may be read once ended is closed.
	ended           chan struct{}
	succeeded, hung bool

	mu      sync.Mutex
	printed strings.Builder
}

func (c *command) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.printed.Write(b)
}

var buildProgress = regexp.MustCompile(`(?m)^(Step \d| --->|Successfully |Building image|Sending build).*\n`)

// output returns what the command has printed so far, without the progress of builds.
func (c *command) output() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return buildProgress.ReplaceAllString(c.printed.String(), "")
}

func (c *command) hasEnded() bool {
	select {
	case <-c.ended:
		return true
	default:
		return false
	}
}

// start types a command. The caller calls finish.
func (op *operator) start(ctx context.Context, dir, line string) *command {
	ctx, kill := context.WithTimeout(ctx, patience)
	c := &command{line: line, kill: kill, ended: make(chan struct{})}
	go func() {
		defer close(c.ended)
		defer kill()
		c.succeeded = op.world.Type(ctx, dir, c, strings.Fields(line)...)
		c.hung = ctx.Err() != nil
	}()
	return c
}

// finish waits for the end of a command, and logs it.
func (op *operator) finish(c *command) *command {
	<-c.ended
	fmt.Fprintf(op.Log, "$ %s  # success: %t\n%s\n", c.line, c.succeeded, indent(c.output()))
	return c
}

func (op *operator) run(ctx context.Context, dir, line string) *command {
	return op.finish(op.start(ctx, dir, line))
}
