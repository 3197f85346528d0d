package sshconn

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os/exec"
	"sync"
	"time"

	"github.com/libp2p/go-yamux/v5"
)

// retryPause is how long a failed login is remembered. A command makes several requests before it gives up, and one that
// polls must stay below the six logins in 30 seconds at which "ufw limit" blocks it.
const retryPause = 8 * time.Second

// logins has this process's latest login to each target. A command creates its API clients in many places, and all share them.
var logins = struct {
	sync.Mutex
	to map[Target]*login
}{to: map[Target]*login{}}

// login is one run of ssh.
type login struct {
	// process is nil if ssh could not be started.
	process *process
	// done is closed when the fields below are set.
	done chan struct{}
	// session is nil if the login has failed, or if the server does not multiplex.
	session  *yamux.Session
	err      error
	finished time.Time
}

// Dial connects to the target's API.
func (t Target) Dial(ctx context.Context) (net.Conn, error) {
	for {
		l, isOwn, err := t.sharedLogin(ctx)
		if err != nil {
			return nil, err
		}
		// If this request gives up, the login continues for the next one: the user may be typing a password.
		if err := l.wait(ctx); err != nil {
			return nil, err
		}
		if l.session != nil {
			s, err := l.session.OpenStream(ctx)
			if err != nil {
				return nil, cmp.Or(ctx.Err(), error(errLost))
			}
			return stream{s}, nil
		}
		// The server takes one connection per login, so only the request that started this login may use it.
		if isOwn {
			return l.process, nil
		}
	}
}

func (t Target) sharedLogin(ctx context.Context) (l *login, isOwn bool, err error) {
	logins.Lock()
	defer logins.Unlock()
	if l = logins.to[t]; l != nil && l.isReusable() {
		return l, false, nil
	}
	p, err := t.start(ctx, t.apiCommand())
	if err != nil {
		l = &login{done: make(chan struct{}), err: err, finished: time.Now()}
		close(l.done)
		logins.to[t] = l
		return nil, false, err
	}
	logins.to[t] = newLogin(p)
	return logins.to[t], true, nil
}

// apiCommand runs skep on the server, or docker if it has no skep.
func (t Target) apiCommand() string {
	args := "system dial-stdio"
	if t.spec.Path != "" {
		args = Quote("--host=unix://"+t.spec.Path) + " " + args
	}
	return fmt.Sprintf("command -v skep >/dev/null && exec skep %[1]s; exec docker %[1]s", args)
}

func newLogin(p *process) *login {
	l := &login{process: p, done: make(chan struct{})}
	go func() {
		defer close(l.done)
		if l.session, l.err = negotiate(p); l.err != nil {
			_ = p.Close()
		}
		l.finished = time.Now()
	}()
	return l
}

func (l *login) wait(ctx context.Context) error {
	select {
	case <-l.done:
		return l.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l *login) isReusable() bool {
	select {
	case <-l.done:
	default:
		return true
	}
	if l.err != nil {
		return time.Since(l.finished) < retryPause
	}
	return l.session != nil && !l.session.IsClosed()
}

// CheckNewLogin returns an error unless the user can reach the API in a new login, which has the user's current groups.
func (t Target) CheckNewLogin(ctx context.Context) error {
	// Sessions of an existing ControlMaster keep the old groups. This lets the running ones finish, and fails if there is no master.
	_ = exec.CommandContext(ctx, "ssh", t.args("-O", "stop")...).Run()
	p, err := t.start(ctx, t.apiCommand())
	if err != nil {
		return err
	}
	defer p.Close()
	return newLogin(p).wait(ctx)
}

// CloseAll logs out of all hosts.
func CloseAll() {
	logins.Lock()
	defer logins.Unlock()
	for _, l := range logins.to {
		if l.process != nil {
			_ = l.process.Close()
		}
	}
	clear(logins.to)
}
