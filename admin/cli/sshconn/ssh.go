// Package sshconn reaches a node's API, and a root shell on its machine, through the system's ssh.
//
// Docker logs in once for each HTTP connection. That is slow, repeats password prompts, and fails under a rate limit such
// as "ufw limit ssh". This package logs in once per host, and multiplexes the connections inside that login with yamux,
// because the ssh of Windows has no ControlMaster. Authentication, host keys and jump hosts are left to ssh.
package sshconn

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os/exec"
	"strings"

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
