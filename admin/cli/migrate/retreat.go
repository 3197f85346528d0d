// SPDX-License-Identifier: Apache-2.0

package migrate

import (
	"context"
	"fmt"
	"strings"

	"skep/admin/api"
)

// unprovenError says why a group does not run or answer in Skep as it did in Docker.
type unprovenError struct{ error }

// retreat handles a group that has started in Skep but failed its checks there, and always returns an error.
//
// If Skep has written no data, retreat moves the group back to Docker. Otherwise it leaves the group in Skep, and
// lists the user's options: only the user can weigh a second interruption against the failure. The move back is the
// ordinary one, which copies all data, so a write that comes after the test for writes is not lost.
func (s *session) retreat(ctx context.Context, e *entry, failed unprovenError) error {
	failure := fmt.Errorf("%s does not work in Skep as it did in Docker: %w", title(&e.Group), failed.error)
	if why := s.written(ctx, e); why != "" {
		return fmt.Errorf("%w\n%s, so Skep has the newest data, and keeps the services. Docker's volumes are as they were before the move.\n"+
			"  to check again once that is fixed:   %s\n  to accept it as it is:               %s\n  to return with the newest data:      %s",
			failure, why, s.command("move", e), s.command("move", e, "--unchecked", strings.Join(e.Names, ",")), s.command("back", e))
	}
	s.say("Moving back to Docker, because the checks failed in Skep and no volume has been written to")
	// The user may have chosen a short timeout to notice a failure soon. It must not cut the move back short.
	s.timeout = max(s.timeout, defaultTimeout)
	if err := s.goBack(ctx, e); err != nil {
		return fmt.Errorf("%w\nMoving back to Docker also failed: %w", failure, err)
	}
	return fmt.Errorf("%w\nIt runs in Docker again, with its data. Fix the problem and move again, or skip the checks with --unchecked", failure)
}

// written says why Skep may have data of a group that Docker lacks, or returns "" if it has none. A volume
// that cannot be checked counts as written.
func (s *session) written(ctx context.Context, e *entry) string {
	if e.WritesToNewMachines() {
		return "The services may have written to directories of the new machines"
	}
	st, err := s.reread(ctx)
	for _, v := range e.Volumes {
		var result api.MigrateResult
		if err == nil {
			result, err = s.step(ctx, st, api.MigrateStep{Action: api.MigrateWritten, DockerNode: v.Node, Volume: v.Name, Round: e.Round})
		}
		if result.Written {
			return "The services have written to volume " + v.Name
		}
	}
	if err != nil {
		return fmt.Sprintf("The services may have written to their volumes (the check failed: %v)", err)
	}
	return ""
}
