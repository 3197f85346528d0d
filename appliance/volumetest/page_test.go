package volumetest

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/creack/pty"

	"skep/appliance/nodetest"
)

// page is docs/volumes.md, and the terminal of its reader.
type page struct {
	*rig
	text, workDir string
	// commands are those that were not typed yet.
	commands []string
}

func openPage(r *rig) *page {
	r.tb.Helper()
	text, err := os.ReadFile("../../docs/volumes.md")
	must(r.tb, err)
	p := &page{rig: r, text: string(text), workDir: r.tb.TempDir()}
	for line := range strings.Lines(p.text) {
		if command, ok := strings.CutPrefix(line, "$ "); ok {
			p.commands = append(p.commands, strings.TrimSpace(command))
		}
	}
	must(r.tb, os.Symlink(r.binary, filepath.Join(p.workDir, "skep")))
	must(r.tb, os.Symlink(r.Docker, filepath.Join(p.workDir, "docker")))
	return p
}

// find returns the first group of a regular expression in a text.
func (p *page) find(text, pattern string) string {
	p.tb.Helper()
	m := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if m == nil {
		p.tb.Fatalf("no %s in:\n%s", pattern, text)
	}
	return m[1]
}

// file returns a file that the page shows.
func (p *page) file(name string) string {
	p.tb.Helper()
	return p.find(p.text, "(?s)\n(# "+name+"\n.*?)```")
}

func (p *page) save(name, text string) {
	p.tb.Helper()
	must(p.tb, os.WriteFile(filepath.Join(p.workDir, name), []byte(text), 0o600))
}

// take returns the page's next command, which must contain a text.
func (p *page) take(part string) string {
	p.tb.Helper()
	if len(p.commands) == 0 || !strings.Contains(p.commands[0], part) {
		p.tb.Fatalf("want a command with %q, but the page goes on with %q", part, p.commands)
	}
	command := p.commands[0]
	p.commands = p.commands[1:]
	return command
}

// next types the page's next command. The scheduler chooses other nodes than the page's example, so
// the given ones replace the node that the command names.
func (p *page) next(part string, nodes ...string) string {
	p.tb.Helper()
	command := p.take(part)
	if len(nodes) > 0 {
		command = regexp.MustCompile(`mgr\d`).ReplaceAllString(command, strings.Join(nodes, " "))
	}
	return p.shell(p.manager, command)
}

// shell runs a command for a node on the clients' machine, in a terminal that answers yes.
func (p *page) shell(n *nodetest.Node, command string) string {
	p.tb.Helper()
	keyboard, terminal, err := pty.Open()
	must(p.tb, err)
	defer keyboard.Close()
	defer terminal.Close()
	_, err = keyboard.WriteString("y\n")
	must(p.tb, err)
	ctx, cancel := context.WithTimeout(p.tb.Context(), 2*nodetest.Timeout)
	defer cancel()
	var out strings.Builder
	cmd := exec.CommandContext(ctx, "sh", "-ec", command)
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = p.workDir, terminal, &out, &out, time.Second
	cmd.Env = []string{"PATH=" + p.workDir + ":" + os.Getenv("PATH"), "HOME=" + p.workDir, "DOCKER_HOST=" + n.Host(), "TZ=UTC"}
	began := time.Now()
	err = p.outside.DoInNetwork(cmd.Run)
	p.tb.Logf("%s $ %s (%.1f s)\n%s", began.Format(time.TimeOnly), command, time.Since(began).Seconds(), &out)
	must(p.tb, err)
	return out.String()
}

// shown returns the instant that a command printed in parentheses.
func (p *page) shown(out string) time.Time {
	p.tb.Helper()
	at, err := time.Parse(time.DateTime, p.find(out, `old \((.*?)\)`))
	must(p.tb, err)
	return at
}
