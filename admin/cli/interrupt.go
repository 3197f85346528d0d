package cli

import (
	"context"
	"errors"
	"syscall"

	"github.com/spf13/cobra"
)

// Docker's commands exit with 0 if their error is context.Canceled. That suits "docker stats", but a script would take
// an interrupted backup or deploy for a finished one. Skep's own commands therefore exit with 128 plus the signal.

// dockersOwn is the annotation of a command that has Docker's exit codes.
const dockersOwn = "dockers-own"

// interrupted is the cause of a context that a signal cancelled.
type interrupted struct{ signal syscall.Signal }

// Error is empty, because the user knows the reason.
func (interrupted) Error() string { return "" }

// markDockersOwn annotates the commands of a tree that has only Docker's so far.
func markDockersOwn(root *cobra.Command) {
	walk(root, func(cmd *cobra.Command) {
		if cmd.Annotations == nil {
			cmd.Annotations = map[string]string{}
		}
		cmd.Annotations[dockersOwn] = ""
	})
	delete(find(root, "stack deploy").Annotations, dockersOwn) // Skep replaces what it does
}

// withInterruption returns the signal as the error of one of Skep's commands that it has cancelled, and otherwise err.
func withInterruption(ctx context.Context, cmd *cobra.Command, err error) error {
	_, isDockers := cmd.Annotations[dockersOwn]
	signal, isInterrupted := errors.AsType[interrupted](context.Cause(ctx))
	if !isDockers && isInterrupted && errors.Is(err, context.Canceled) {
		return signal
	}
	return err
}
