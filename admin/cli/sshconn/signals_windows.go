package sshconn

import (
	"context"
	"os/exec"
)

// shield does nothing: ssh shares the console, on which it may prompt.
func (Target) shield(context.Context, *exec.Cmd) error { return nil }
