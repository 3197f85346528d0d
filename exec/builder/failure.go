package builder

import (
	"context"
	"fmt"
	"strings"

	"github.com/docker/go-units"

	"skep/exec/taskerr"
	"skep/store/errkind"
)

// killedCode is the exit code of a process that got SIGKILL.
const killedCode = 137

// failureOf returns why the container of a RUN has failed, or nil. A step that has lost a process to the OOM killer has
// failed whatever its exit code is: a shell's "wait" and many build tools ignore a dead worker, and the image would
// be missing that worker's files.
func (j *job) failureOf(ctx context.Context, id string, command []string, code int) error {
	found, err := j.cfg.Containers.Inspect(ctx, id, false)
	wasKilled := err == nil && found.State.OOMKilled
	name := strings.Join(command, " ")
	switch {
	case code != 0 && wasKilled:
		return errkind.Errorf(&taskerr.ExitError{Code: code}, "The command '%s' returned a non-zero code: %d. %s", name, code, j.outOfMemory())
	case code != 0:
		return errkind.Errorf(&taskerr.ExitError{Code: code}, "The command '%s' returned a non-zero code: %d", name, code)
	case wasKilled:
		return errkind.Errorf(&taskerr.ExitError{Code: killedCode}, "The command '%s' returned 0, but its result may be incomplete. %s", name, j.outOfMemory())
	}
	return err
}

// outOfMemory explains why a process of a step was killed.
func (j *job) outOfMemory() string {
	if limit := j.req.Host.Memory; limit > 0 {
		return fmt.Sprintf("It ran out of memory, and the kernel killed one of its processes. The build is limited to %s: "+
			"raise '--memory' if the node has more available, or run fewer jobs in parallel", units.BytesSize(float64(limit)))
	}
	return "The node ran out of memory, and the kernel killed a process of the build to protect the services. " +
		"Run fewer jobs in parallel, add memory or swap to the node, or build the image on another machine"
}
