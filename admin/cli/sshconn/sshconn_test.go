package sshconn

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// The test binary also plays "skep system dial-stdio", and as "docker" a server that does not multiplex.
func TestMain(m *testing.M) {
	dial := func(context.Context) (net.Conn, error) { return net.Dial("unix", os.Getenv("SOCKET")) }
	var err error
	switch filepath.Base(os.Args[0]) {
	case "skep":
		err = Serve(context.Background(), os.Stdin, os.Stdout, dial)
	case "docker":
		var api net.Conn
		if api, err = dial(context.Background()); err == nil {
			err = splice(stdio{Reader: os.Stdin, Writer: os.Stdout}, api)
		}
	default:
		m.Run()
	}
	if err != nil {
		panic(err)
	}
}

// host is this machine, behind an ssh that runs the command at once. Its login scripts print text.
type host struct {
	Target
	dir string
}

func newHost(t *testing.T, program string) host {
	t.Helper()
	dir, err := os.MkdirTemp("", "ssh") //nolint:usetesting // a socket's path must be short
	must(t, err)
	self, err := os.Executable()
	must(t, err)
	t.Setenv("SOCKET", dir+"/socket")
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	// An installed skep must not stand in for the missing one.
	const script = "#!/bin/sh\n[ $1 = -T ] || exit\necho >>%[1]s/logins; printf 'Hello\\nHTTP'; for command; do :; done\ncase $command in *dial-stdio) PATH=%[1]s; esac\nexec /bin/sh -c \"$command\"\n"
	must(t, errors.Join(os.Symlink(self, filepath.Join(dir, program)), os.WriteFile(dir+"/ssh", fmt.Appendf(nil, script, dir), 0o700)))
	t.Cleanup(func() {
		CloseAll()
		_ = os.RemoveAll(dir)
	})
	target, err := Parse("ssh://alice@server")
	must(t, err)
	return host{target, dir}
}

func (h host) logins() int {
	text, _ := os.ReadFile(h.dir + "/logins")
	return len(text)
}

// listen serves an API that, like "exec -i", responds to a POST with its input once that has ended.
func (h host) listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("unix", h.dir+"/socket")
	must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		_ = http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				c, buffered, _ := http.NewResponseController(w).Hijack()
				input, _ := io.ReadAll(buffered)
				_, _ = c.Write(input)
				_ = c.Close()
			}
		}))
	}()
	return l
}

const post = "POST / HTTP/1.1\r\nHost: h\r\n\r\n"

func (h host) echo(ctx context.Context, text string) error {
	c, err := h.Dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	_, _ = io.WriteString(c, post+text)
	_ = c.(interface{ CloseWrite() error }).CloseWrite()
	got, err := io.ReadAll(c)
	if err == nil && string(got) != text {
		err = fmt.Errorf("got %d other bytes for %d", len(got), len(text))
	}
	return err
}

func TestDial_LogsInOnceUnlessTheServerIsOlder(t *testing.T) {
	for program, want := range map[string]int{"skep": 1, "docker": 4} {
		t.Run(program, func(t *testing.T) {
			h := newHost(t, program)
			h.listen(t)
			var requests sync.WaitGroup
			for i := range 4 {
				requests.Go(func() {
					if err := h.echo(t.Context(), strings.Repeat(fmt.Sprint(i), i<<20)); err != nil {
						t.Error(err)
					}
				})
			}
			requests.Wait()
			if h.logins() != want {
				t.Errorf("%d logins; want %d", h.logins(), want)
			}
		})
	}
}

func TestDial_KeepsTheLoginWhileTheNodeRestarts(t *testing.T) {
	h := newHost(t, "skep")
	l := h.listen(t)
	must(t, h.echo(t.Context(), "before"))
	must(t, l.Close())
	if err := h.echo(t.Context(), "meanwhile"); !strings.Contains(fmt.Sprint(err), "not running") {
		t.Errorf("got %v", err)
	}
	h.listen(t)
	if err := h.echo(t.Context(), "after"); err != nil || h.logins() != 1 {
		t.Errorf("%v after %d logins", err, h.logins())
	}
}

func TestDial_ReportsTheHostAndTheRemoteMessage(t *testing.T) {
	err := newHost(t, "skep").echo(t.Context(), "")
	text := Reword(fmt.Errorf(`error during connect: Get "http://docker.example.com/v1.52/nodes": %w`, err)).Error()
	if !strings.HasPrefix(text, "error during connect: ssh to server failed: ") || !strings.Contains(text, "no such file") {
		t.Errorf("got %s", text)
	}
}

func TestReadOffer_LeavesOtherInputAsItIs(t *testing.T) {
	for _, input := range []string{"", "HEAD /_ping HTTP/1.1\r\n\r\n", offer[:30], post} {
		r := bufio.NewReader(strings.NewReader(input))
		found := readOffer(r)
		if rest, _ := io.ReadAll(r); found || string(rest) != input {
			t.Errorf("%q: found %t, left %q", input, found, rest)
		}
	}
}

func TestShell_RunsNeitherArgumentsNorUnreadInput(t *testing.T) {
	h := newHost(t, "skep")
	h.listen(t)
	s, err := h.OpenShell(t.Context())
	must(t, err)
	defer s.Close()
	command := "touch " + h.dir + "/ran"
	for range 2 { // before and after the login is shared
		text := "'; " + command + "; ' $(" + command + ")\n}\n\\ \" `" + command + "` %s"
		if got, err := s.Run(t.Context(), `printf %s "$1"`, text); got != text || err != nil {
			t.Errorf("got %q, %v", got, err)
		}
		input := strings.Repeat(command+"\n", 10_000)
		if _, err := s.Feed(t.Context(), strings.NewReader(input), int64(len(input)), "echo disk full >&2; false"); fmt.Sprint(err) != "disk full" {
			t.Errorf("got %v", err)
		}
		must(t, s.ShareLogin(t.Context(), h.Target))
		must(t, h.echo(t.Context(), "request"))
	}
	if _, err := s.Run(t.Context(), `[ ! -e "$1" ]`, h.dir+"/ran"); err != nil || h.logins() != 1 {
		t.Errorf("%v after %d logins", err, h.logins())
	}
}

func TestParse_RefusesNamesThatSSHOrAShellWouldInterpret(t *testing.T) {
	for _, url := range []string{"ssh://-oProxyCommand=x", "ssh://a;b", "ssh://$(id)@h", "ssh://a%20b@h", "ssh://u:password@h", "ssh://"} {
		if _, err := Parse(url); err == nil {
			t.Errorf("%s is accepted", url)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
