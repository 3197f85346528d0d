package sshconn

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
)

// Shell runs one script after another in a single login. It is not safe for concurrent use.
//
// The remote side is /bin/sh, reading commands from its standard input. Each command ends by printing a random marker and
// a status. A shell may read ahead, so data for a command is sent only after a marker has shown that the command runs.
// Every command is enclosed in braces, so that the shell does not run half of one if the connection breaks.
type Shell struct {
	// Greets is set if the user's login scripts print text.
	Greets bool

	process *process
	marker  string
	// in and out are the process itself, or a stream in it after ShareLogin.
	in  io.Writer
	out *bufio.Reader
	// shared is set after ShareLogin.
	shared *login
}

// OpenShell logs in. The caller closes the shell.
func (t Target) OpenShell(ctx context.Context) (*Shell, error) {
	p, err := t.start(ctx, "exec /bin/sh")
	if err != nil {
		return nil, err
	}
	s := &Shell{process: p, marker: rand.Text(), in: p, out: p.stdout}
	// The output up to the first marker is that of the user's login scripts.
	greeting, _, err := s.exchange(ctx, s.report("0"))
	if err != nil {
		_ = p.Close()
		return nil, err
	}
	s.Greets = greeting != ""
	return s, nil
}

// Close logs out.
func (s *Shell) Close() error { return s.process.Close() }

// environment makes messages predictable, and finds programs that the PATH of ssh or sudo leaves out.
const environment = "export LC_ALL=C PATH=\"$PATH:/usr/local/bin:/usr/sbin:/sbin\"; umask 022; "

// Run runs a script with "sh -e", and returns its output. The arguments reach it as "$1" and so on, never as code. If the
// script fails, the error is its output.
func (s *Shell) Run(ctx context.Context, script string, args ...string) (string, error) {
	return result(s.exchange(ctx, s.captured(invocation(script, args)+" </dev/null")))
}

// Feed is [Shell.Run] with exactly size bytes of input.
func (s *Shell) Feed(ctx context.Context, input io.Reader, size int64, script string, args ...string) (string, error) {
	// Input that nobody has read would be run as commands. So cat takes what the script leaves, and the shell dies with head.
	pipeline := fmt.Sprintf(`{ head -c %d || kill -9 $$; } | { %s; status=$?; cat >/dev/null; exit $status; }`, size, invocation(script, args))
	if _, _, err := s.exchange(ctx, s.report("0")+"; "+s.captured(pipeline)); err != nil {
		return "", err
	}
	defer context.AfterFunc(ctx, func() { _ = s.Close() })()
	if _, err := io.CopyN(s.in, input, size); err != nil {
		_ = s.Close()
		return "", errLost
	}
	return result(s.await(ctx))
}

func invocation(script string, args []string) string {
	return "/bin/sh -ec " + Quote(append([]string{environment + script, "sh"}, args...)...) + " 2>&1"
}

// captured prints a command's output only at its end. Otherwise a broken connection would kill it with SIGPIPE.
func (s *Shell) captured(command string) string {
	return `output=$(` + command + `); status=$?; printf %s "$output"; ` + s.report("$status")
}

func (s *Shell) report(status string) string { return "echo " + s.marker + status }

func result(output, status string, err error) (string, error) {
	if err == nil && status != "0" {
		err = errors.New(cmp.Or(output, "exit status "+status))
	}
	return output, err
}

func (s *Shell) exchange(ctx context.Context, command string) (output, status string, err error) {
	_, _ = io.WriteString(s.in, "{ "+command+"; }\n") // if ssh has exited, the next read says why
	return s.await(ctx)
}

// await reads up to the next marker.
func (s *Shell) await(ctx context.Context) (output, status string, err error) {
	defer context.AfterFunc(ctx, func() { _ = s.Close() })()
	var text strings.Builder
	for text.Len() < maxOutput {
		line, err := s.out.ReadString('\n')
		before, status, found := strings.Cut(line, s.marker)
		text.WriteString(before)
		output = strings.TrimSpace(text.String())
		if err != nil {
			return "", "", s.lost(output, err)
		}
		if found {
			return output, strings.TrimSpace(status), nil
		}
	}
	return "", "", errors.New("the remote command prints more than 1 MB of text")
}

// lost explains why the shell has exited. Its last output often does, as with sudo or "Please login as the user admin".
func (s *Shell) lost(output string, err error) error {
	if s.shared == nil {
		err = s.process.explain(err)
	}
	if errors.Is(err, io.EOF) {
		err = errors.New("the remote shell has exited")
	}
	if output != "" {
		return fmt.Errorf("%s (%w)", output, err)
	}
	return err
}

// Sudo replaces the shell with one of root. It calls password each time that sudo asks.
func (s *Shell) Sudo(ctx context.Context, password func(isRetry bool) (string, error)) error {
	const asks = "password"
	_, status, err := s.exchange(ctx, "exec 2>&1; exec sudo -H -S -p "+Quote(s.marker+asks+"\n", "/bin/sh", "-c", s.report("0")+"; exec /bin/sh 2>/dev/null"))
	for isRetry := false; err == nil && status == asks; isRetry = true {
		var secret string
		if secret, err = password(isRetry); err != nil {
			return err
		}
		_, _ = io.WriteString(s.in, secret+"\n")
		_, status, err = s.await(ctx)
	}
	return err
}

// ErrNotShared is returned by [Shell.ShareLogin] for a release that does not multiplex. The shell is then closed.
var ErrNotShared = errors.New("the server's version of Skep needs a separate SSH login for each connection")

// ShareLogin makes t.Dial use this login, with the shell's privileges. The node must be running. The shell stays usable.
func (s *Shell) ShareLogin(ctx context.Context, t Target) error {
	if s.shared != nil {
		return nil
	}
	// The user's current context on the server may point to another machine.
	thisNode := "export DOCKER_CONTEXT=default " + shellVariable + "=1; "
	if _, _, err := s.exchange(ctx, environment+thisNode+s.report("0")+"; "+t.apiCommand()); err != nil {
		return err
	}
	l := newLogin(s.process)
	if err := l.wait(ctx); err != nil {
		return err
	}
	if l.session == nil {
		_ = s.Close()
		return ErrNotShared
	}
	first, err := l.session.OpenStream(ctx)
	if err != nil {
		return err
	}
	s.shared = l
	s.in = first
	s.out = bufio.NewReader(stream{first})
	logins.Lock()
	defer logins.Unlock()
	logins.to[t] = l
	return nil
}
