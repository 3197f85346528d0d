// Package pagetest types the commands of a page of the manual on real nodes, and has the images that
// such pages need.
package pagetest

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

// Page is a page in docs, and the terminal of its reader.
type Page struct {
	tb            testing.TB
	client        *nodetest.Node
	text, workDir string
	// commands are those that were not typed yet.
	commands []string
}

// Open reads a page. Its commands run on the machine client, with the given programs.
func Open(tb testing.TB, name string, client *nodetest.Node, skep, docker string) *Page {
	tb.Helper()
	p := &Page{tb: tb, client: client, workDir: tb.TempDir()}
	p.Turn(name)
	must(tb, os.Symlink(skep, filepath.Join(p.workDir, "skep")))
	must(tb, os.Symlink(docker, filepath.Join(p.workDir, "docker")))
	return p
}

// Turn goes on to another page. The reader's files stay.
func (p *Page) Turn(name string) {
	p.tb.Helper()
	top, err := needs.Top()
	must(p.tb, err)
	text, err := os.ReadFile(filepath.Join(top, "docs", name))
	must(p.tb, err)
	p.text, p.commands = string(text), nil
	for line := range strings.Lines(p.text) {
		if command, ok := strings.CutPrefix(line, "$ "); ok {
			p.commands = append(p.commands, strings.TrimSpace(command))
		}
	}
}

// SSH gives the reader a key and an ssh that uses it.
func (p *Page) SSH() *nodetest.SSH { return nodetest.NewSSH(p.tb, p.workDir) }

// Section keeps only the commands below a heading of the second level.
func (p *Page) Section(heading string) {
	p.tb.Helper()
	section, _, _ := strings.Cut(p.Find(p.text, "(?s)\n## "+regexp.QuoteMeta(heading)+"(.*)"), "\n## ")
	p.commands = slices.DeleteFunc(p.commands, func(command string) bool { return !strings.Contains(section, "$ "+command) })
}

// Left returns the commands that were not taken yet.
func (p *Page) Left() []string { return p.commands }

// Find returns the first group of a regular expression in a text.
func (p *Page) Find(text, pattern string) string {
	p.tb.Helper()
	m := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if m == nil {
		p.tb.Fatalf("no %s in:\n%s", pattern, text)
	}
	return m[1]
}

// File returns a file that the page shows.
func (p *Page) File(name string) string {
	p.tb.Helper()
	return p.Find(p.text, "(?s)\n(# "+name+"\n.*?)```")
}

// Save writes a file where the reader works.
func (p *Page) Save(name, text string) {
	p.tb.Helper()
	path := filepath.Join(p.workDir, name)
	must(p.tb, os.MkdirAll(filepath.Dir(path), 0o755))
	must(p.tb, os.WriteFile(path, []byte(text), 0o600))
}

// Take returns the page's next command, which must contain a text.
func (p *Page) Take(part string) string {
	p.tb.Helper()
	if len(p.commands) == 0 || !strings.Contains(p.commands[0], part) {
		p.tb.Fatalf("want a command with %q, but the page goes on with %q", part, p.commands)
	}
	command := p.commands[0]
	p.commands = p.commands[1:]
	return command
}

// Shell runs a command for a node on the clients' machine, in a terminal that answers yes.
func (p *Page) Shell(n *nodetest.Node, command string) string {
	p.tb.Helper()
	return p.Laptop(command, "DOCKER_HOST="+n.Host())
}

// Laptop is [Page.Shell] for the reader's own context, unless env selects a node.
func (p *Page) Laptop(command string, env ...string) string {
	p.tb.Helper()
	ctx, cancel := context.WithTimeout(p.tb.Context(), nodetest.Timeout)
	defer cancel()
	began := time.Now()
	out, err := p.Try(ctx, command, env...)
	p.tb.Logf("%s $ %s (%.1f s)\n%s", began.Format(time.TimeOnly), command, time.Since(began).Seconds(), out)
	must(p.tb, err)
	return out
}

// Try is [Page.Shell] for a command that may fail. env selects its node.
func (p *Page) Try(ctx context.Context, command string, env ...string) (string, error) {
	keyboard, terminal, err := pty.Open()
	if err != nil {
		return "", err
	}
	defer keyboard.Close()
	defer terminal.Close()
	if _, err = keyboard.WriteString("y\n"); err != nil {
		return "", err
	}
	var out strings.Builder
	cmd := exec.CommandContext(ctx, "sh", "-ec", command)
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = p.workDir, terminal, &out, &out, time.Second
	cmd.Env = append([]string{"PATH=" + p.workDir + ":" + os.Getenv("PATH"), "HOME=" + p.workDir, "TZ=UTC"}, env...)
	err = p.client.DoInNetwork(cmd.Run)
	return out.String(), err
}

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}
