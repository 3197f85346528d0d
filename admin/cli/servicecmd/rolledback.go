package servicecmd

import (
	"fmt"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"
)

// FailIfRolledBack makes "service update" fail if the swarm has rolled its update back. Docker's command only waits
// until the service runs in some version, and then exits with code 0.
func FailIfRolledBack(update *cobra.Command, docker command.Cli) {
	run := update.RunE
	update.RunE = func(cmd *cobra.Command, args []string) error {
		// Docker defines both flags.
		isDetached, _ := cmd.Flags().GetBool("detach")
		asksForRollback, _ := cmd.Flags().GetBool("rollback")
		if isDetached || asksForRollback {
			return run(cmd, args)
		}
		before, err := docker.Client().ServiceInspect(cmd.Context(), args[0], client.ServiceInspectOptions{})
		if err != nil {
			return err
		}
		if err = run(cmd, args); err != nil || cmd.Context().Err() != nil {
			return err
		}
		after, err := docker.Client().ServiceInspect(cmd.Context(), before.Service.ID, client.ServiceInspectOptions{})
		if err == nil && hasRolledBack(before.Service.UpdateStatus, after.Service.UpdateStatus) {
			return fmt.Errorf("the update of %[1]s has failed, and was rolled back: 'skep service ps --no-trunc %[1]s' shows why", args[0])
		}
		return err
	}
}

// hasRolledBack reports whether a rollback has begun between two statuses. An update that replaces no task may leave
// the status of an earlier rollback in place.
func hasRolledBack(before, after *swarm.UpdateStatus) bool {
	if after == nil || after.StartedAt == nil {
		return false
	}
	isRollback := after.State == swarm.UpdateStateRollbackStarted || after.State == swarm.UpdateStateRollbackCompleted
	isEarlier := before != nil && before.StartedAt != nil && before.StartedAt.Equal(*after.StartedAt)
	return isRollback && !isEarlier
}
