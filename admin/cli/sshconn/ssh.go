// Package sshconn reaches a node's API, and a root shell on its machine, through the system's ssh.
//
// Docker logs in once for each HTTP connection. That is slow, repeats password prompts, and fails under a rate limit such
// as "ufw limit ssh". This package logs in once per host, and multiplexes the connections inside that login with yamux,
// because the ssh of Windows has no ControlMaster. Authentication, host keys and jump hosts are left to ssh.
package sshconn

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/docker/cli/cli/connhelper/ssh"
)

// Target is a parsed ssh://[USER@]HOST[:PORT][/SOCKET].
type Target struct {
	spec ssh.Spec
}

// Parse parses an ssh:// URL.
func Parse(url string) (Target, error) {
	spec, err := ssh.ParseURL(url)
	if err != nil {
		return Target{}, err
	}
	// OpenSSH before 9.6 pastes both names into the shell command of a ProxyCommand.
	names := spec.User + spec.Host
	if strings.ContainsAny(names, "'`\"$;&<>|(){} \t\r\n") || strings.HasPrefix(spec.Host, "-") || strings.HasPrefix(spec.User, "-") {
		return Target{}, fmt.Errorf("invalid SSH URL %q: want ssh://USER@HOST without shell characters. Put an unusual user name in ~/.ssh/config", url)
	}
	spec.Path = strings.TrimRight(spec.Path, "/")
	return Target{*spec}, nil
}

// Name returns the host in the URL, with its port if it has one.
func (t Target) Name() string {
	if t.spec.Port == "" {
		return t.spec.Host
	}
	return net.JoinHostPort(t.spec.Host, t.spec.Port)
}

// Socket returns the path in the URL, which is usually empty.
func (t Target) Socket() string { return t.spec.Path }

// WithSocket returns the same login with another path.
func (t Target) WithSocket(path string) Target {
	t.spec.Path = path
	return t
}

func (t Target) args(options ...string) []string {
	if t.spec.User != "" {
		options = append(options, "-l", t.spec.User)
	}
	if t.spec.Port != "" {
		options = append(options, "-p", t.spec.Port)
	}
	return append(options, "--", t.spec.Host)
}

// settings are the options of ssh for a target, after the user's configuration has been applied.
type settings map[string]string

func (t Target) settings(ctx context.Context) settings {
	out, _ := exec.CommandContext(ctx, "ssh", t.args("-G")...).Output() // a login reports an invalid configuration
	all := settings{}
	for line := range strings.Lines(string(out)) {
		if key, value, _ := strings.Cut(strings.TrimSpace(line), " "); value != "none" {
			all[key] = value
		}
	}
	return all
}

func (s settings) isDirect() bool { return s["proxyjump"] == "" && s["proxycommand"] == "" }

// Route returns the name to which ssh really connects, and whether it does so without a jump host.
func (t Target) Route(ctx context.Context) (host string, isDirect bool) {
	s := t.settings(ctx)
	return cmp.Or(s["hostname"], t.spec.Host), s.isDirect()
}

type hasAlternativeKey struct{}

// WithAlternative makes a login give up on a silent host sooner, for a caller that has another host to try.
func WithAlternative(ctx context.Context) context.Context {
	return context.WithValue(ctx, hasAlternativeKey{}, true)
}

// connectTimeout returns seconds. With a jump host they include the time to type its password.
func (t Target) connectTimeout(ctx context.Context) string {
	if ctx.Value(hasAlternativeKey{}) != nil {
		if s := t.settings(ctx); s.isDirect() {
			return cmp.Or(s["connecttimeout"], "7")
		}
	}
	return "30"
}

// Quote returns the words as a line that a POSIX shell splits into the same words.
func Quote(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	return strings.Join(quoted, " ")
}

// process is a connection to the standard input and output of a remote command.
type process struct {
	withoutDeadlines
	host   string
	stdin  io.WriteCloser
	stdout *bufio.Reader
	stderr tail
	stop   func()
	// exited is closed when err and stderr may be read.
	exited chan struct{}
	err    error
}

// start runs a remote command until Close is called. It outlives ctx, because later requests use the same login.
func (t Target) start(ctx context.Context, remote string) (*process, error) {
	path, err := exec.LookPath("ssh")
	if err != nil {
		return nil, fmt.Errorf("install an OpenSSH client to use ssh:// addresses: %w", err)
	}
	options := []string{"-T", "-a", "-o", "ConnectTimeout=" + t.connectTimeout(ctx), "-o", "ServerAliveInterval=30", "-o", "RemoteCommand=none"}
	line := slices.Concat([]string{path}, t.args(options...), []string{remote})
	if runtime.GOOS != "windows" {
		// ssh keeps the terminal, to ask for a password or about a new host key. It must survive Ctrl-C there, because
		// commands still send requests afterwards, for example to pass the signal to a container.
		line = append([]string{"/bin/sh", "-c", `trap '' INT QUIT; exec "$@"`, "sh"}, line...)
	}
	// Wait would close the pipe of Cmd.StdoutPipe while it still has unread output.
	stdout, childStdout, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer childStdout.Close()
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	p := &process{host: t.Name(), stdout: bufio.NewReader(stdout), exited: make(chan struct{})}
	p.stop = func() {
		cancel()
		_ = stdout.Close()
	}
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Stdout = childStdout
	cmd.Stderr = &p.stderr
	cmd.WaitDelay = time.Second // a ProxyCommand can keep the standard error open
	if runtime.GOOS != "windows" {
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // lets it restore the terminal
	}
	if p.stdin, err = cmd.StdinPipe(); err == nil {
		err = cmd.Start()
	}
	if err != nil {
		p.stop()
		return nil, fmt.Errorf("start ssh: %w", err)
	}
	go func() {
		p.err = cmd.Wait()
		close(p.exited)
	}()
	return p, nil
}

// Read returns ssh's message in place of io.EOF if ssh or the remote command has failed.
func (p *process) Read(b []byte) (int, error) {
	n, err := p.stdout.Read(b)
	return n, p.explain(err)
}

func (p *process) explain(err error) error {
	if !errors.Is(err, io.EOF) {
		return err
	}
	<-p.exited
	if p.err == nil || errors.Is(p.err, exec.ErrWaitDelay) {
		return err
	}
	message := cmp.Or(strings.TrimSpace(strings.ReplaceAll(string(p.stderr), "\r", "")), p.err.Error())
	if strings.Contains(message, "Host key verification failed") {
		message += " Log in once with ssh in a terminal to check the host key."
	}
	// Docker's client replaces any error that contains these words with its own, which hides the cause.
	message = strings.NewReplacer("dial unix", "connect to", "connection refused", "Connection refused").Replace(message)
	return loginError(fmt.Sprintf("ssh to %s failed: %s", p.host, message))
}

func (p *process) Write(b []byte) (int, error) { return p.stdin.Write(b) }

func (p *process) CloseWrite() error { return p.stdin.Close() }

func (p *process) Close() error {
	_ = p.stdin.Close()
	p.stop()
	<-p.exited
	return nil
}

// tail keeps the last few kilobytes that are written to it.
type tail []byte

func (t *tail) Write(b []byte) (int, error) {
	*t = append(*t, b...)
	*t = (*t)[max(0, len(*t)-4096):]
	return len(b), nil
}

// withoutDeadlines completes a pair of pipes to a net.Conn. Pipes have no deadlines on Windows; ssh's keepalives detect a
// dead peer instead.
type withoutDeadlines struct{}

func (withoutDeadlines) LocalAddr() net.Addr              { return &net.UnixAddr{Name: "ssh"} }
func (withoutDeadlines) RemoteAddr() net.Addr             { return &net.UnixAddr{Name: "ssh"} }
func (withoutDeadlines) SetDeadline(time.Time) error      { return nil }
func (withoutDeadlines) SetReadDeadline(time.Time) error  { return nil }
func (withoutDeadlines) SetWriteDeadline(time.Time) error { return nil }
