//go:build !windows

package sshconn

import (
	"context"
	"os"
	"os/exec"
	"syscall"
)

// shield keeps Ctrl-C from killing ssh. Commands still send requests afterwards, for example to pass the signal to a
// container. But ssh also needs the terminal, to ask for a password or about a new host key.
func (t Target) shield(ctx context.Context, cmd *exec.Cmd) (err error) {
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // lets it restore the terminal
	mayPrompt := hasTerminal()
	if mayPrompt {
		if mayPrompt, err = t.authenticatesItself(ctx); err != nil {
			return err
		}
	}
	if !mayPrompt {
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		return nil
	}
	cmd.Path = "/bin/sh"
	cmd.Args = append([]string{"sh", "-c", `trap '' INT QUIT; exec "$@"`, "sh"}, cmd.Args...)
	return nil
}

func hasTerminal() bool {
	tty, err := os.Open("/dev/tty")
	return err == nil && tty.Close() == nil
}

// authenticatesItself reports false if ssh will be the client of a ControlMaster. Such a client exits on a signal even
// if that was ignored, but it never prompts. If the user's configuration asks for a lasting master, this starts it.
func (t Target) authenticatesItself(ctx context.Context) (bool, error) {
	s := t.settings(ctx)
	switch {
	case s["controlpath"] == "":
		return true, nil
	case exec.CommandContext(ctx, "ssh", t.args("-O", "check")...).Run() == nil:
		return false, nil
	case s["controlmaster"] == "false" || s["controlpersist"] == "no":
		return true, nil
	}
	var stderr tail
	b := &banner{out: os.Stderr}
	defer b.end()
	master := t.command(ctx, "exit", &stderr, b)
	// Any other status is that of the remote command.
	if err := master.Run(); master.ProcessState.ExitCode() == 255 {
		return false, failure(t.Name(), stderr, err)
	}
	return false, nil
}
