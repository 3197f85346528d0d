package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"time"

	"skep/store/pace"
)

// stepTimeout only stops a demo that is stuck. It is long because the host may be busy.
const stepTimeout = 2 * time.Minute

// terminal runs shell commands in the sandbox, and prints them with their output. Each takes a
// regular expression that the output must match. After the first error, all methods do nothing.
type terminal struct {
	sandbox *sandbox
	err     error
}

func (t *terminal) print(text string) {
	if t.err == nil && text != "" {
		_, t.err = fmt.Fprintln(os.Stdout, text)
	}
}

// run shows a command that must succeed at the first attempt, and returns its output.
func (t *terminal) run(ctx context.Context, command, want string) (out string) {
	t.print("$ " + command)
	if t.err == nil {
		out, t.err = t.attempt(ctx, command, want)
	}
	t.print(out)
	return out
}

// watch is await for a command that is shown, with its last output.
func (t *terminal) watch(ctx context.Context, command, want string) string {
	t.print("$ " + command)
	out := t.await(ctx, command, want)
	t.print(out)
	return out
}

// await silently repeats a command until it succeeds, and returns its output.
func (t *terminal) await(ctx context.Context, command, want string) string {
	for deadline := time.Now().Add(stepTimeout); t.err == nil; t.err = pace.Pause(ctx, 200*time.Millisecond) {
		out, err := t.attempt(ctx, command, want)
		if err == nil || time.Now().After(deadline) {
			t.err = err
			return out
		}
		for _, m := range t.sandbox.machines {
			if m.hasExited() {
				t.err = fmt.Errorf("%s stopped unexpectedly", m.name())
				return ""
			}
		}
	}
	return ""
}

func (t *terminal) attempt(ctx context.Context, command, want string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-ec", command)
	// The user's proxy, Docker context and ~/.curlrc must not apply, and their home must not change.
	dir := t.sandbox.workDir()
	cmd.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "HOME=" + dir, "DOCKER_CONTEXT=demo"}
	// In a PID namespace, the shell's children die with it.
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Setsid: true, Pdeathsig: syscall.SIGKILL}
	raw, err := cmd.CombinedOutput()
	out := strings.TrimSpace(string(raw))
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", command, cmp.Or(ctx.Err(), err), out)
	}
	if !regexp.MustCompile(want).MatchString(out) {
		return "", fmt.Errorf("%s: the output does not match %s\n%s", command, want, out)
	}
	return out, nil
}

func (t *terminal) save(name, text string) {
	if t.err == nil {
		t.err = os.WriteFile(name, []byte(text), 0o600)
	}
}

func (t *terminal) boot(ctx context.Context, m *machine) {
	t.print(fmt.Sprintf("%s# skep boot --config %[1]s.yaml &", m.name()))
	if t.err == nil {
		t.err = m.start(ctx)
	}
}

func (t *terminal) kill(m *machine) {
	if t.err == nil {
		t.print(fmt.Sprintf("$ kill -KILL %d    # the init process of %s", m.init.Process.Pid, m.name()))
	}
	if t.err == nil {
		t.err = m.kill()
	}
}
