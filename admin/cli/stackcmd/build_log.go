package stackcmd

import (
	"bytes"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/streams"
)

// quickBuild is how long a deploy waits for a build before it shows the build's output.
const quickBuild = 10 * time.Second

// buildLog buffers the output of a build. Most builds of a deploy come from the cache, and their steps would bury the
// lines that say what changes. The output is shown only if the build fails or takes longer than [quickBuild].
type buildLog struct {
	out   io.Writer
	timer *time.Timer

	mu sync.Mutex
	// held is nil once the output is shown.
	held *bytes.Buffer
}

func newBuildLog(out io.Writer) *buildLog {
	l := &buildLog{out: out, held: &bytes.Buffer{}}
	l.timer = time.AfterFunc(quickBuild, l.show)
	return l
}

func (l *buildLog) Write(text []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.held != nil {
		return l.held.Write(text)
	}
	return l.out.Write(text)
}

func (l *buildLog) show() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.held != nil {
		_, _ = l.held.WriteTo(l.out) // the next write meets the same error
		l.held = nil
	}
}

// end is called when the build has finished. If the output was not shown, it returns the builder's warnings from it.
func (l *buildLog) end(hasFailed bool) (warnings []string) {
	if wasQuick := l.timer.Stop(); hasFailed || !wasQuick {
		l.show()
		return nil
	}
	for line := range strings.Lines(l.held.String()) {
		if _, text, isWarning := strings.Cut(line, "[Warning] "); isWarning { // Docker's stream has no other mark
			warnings = append(warnings, strings.TrimSpace(text))
		}
	}
	return warnings
}

// loggedCli is the command line with another standard output.
type loggedCli struct {
	command.Cli
	out *streams.Out
}

func (c loggedCli) Out() *streams.Out { return c.out }
