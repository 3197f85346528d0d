package sshconn

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"time"
)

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

func (t Target) command(ctx context.Context, remote string, stderr *tail, b *banner) *exec.Cmd {
	args := t.args("-T", "-a", "-o", "ConnectTimeout="+t.connectTimeout(ctx), "-o", "ServerAliveInterval=30", "-o", "RemoteCommand=none")
	cmd := exec.CommandContext(ctx, "ssh", append(args, remote)...)
	cmd.Stderr = io.MultiWriter(stderr, b)
	cmd.WaitDelay = time.Second // a ProxyCommand can keep the standard error open
	return cmd
}

// start runs a remote command until Close is called. It outlives ctx, because later requests use the same login.
func (t Target) start(ctx context.Context, remote string) (*process, error) {
	if _, err := exec.LookPath("ssh"); err != nil {
		return nil, fmt.Errorf("install an OpenSSH client to use ssh:// addresses: %w", err)
	}
	// Wait would close the pipe of Cmd.StdoutPipe while it still has unread output.
	stdout, childStdout, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer childStdout.Close()
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	b := &banner{out: os.Stderr}
	p := &process{host: t.Name(), stdout: bufio.NewReader(bannerEnder{stdout: stdout, banner: b}), exited: make(chan struct{})}
	p.stop = func() {
		cancel()
		_ = stdout.Close()
	}
	cmd := t.command(ctx, remote, &p.stderr, b)
	cmd.Stdout = childStdout
	if err := t.shield(ctx, cmd); err != nil {
		p.stop()
		return nil, err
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
		b.end()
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
	return failure(p.host, p.stderr, p.err)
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
