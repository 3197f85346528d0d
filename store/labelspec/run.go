package labelspec

import (
	"fmt"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"
)

// A run is a job that exists for one command of "skep stack run". Its container starts when a
// client is attached, so a task that replaces another does not repeat the command.

// RunPrefix begins the name of a run.
const RunPrefix = "skep-run-"

// RunLease is how long the leader keeps a run whose service is not updated. The manager that serves the run's client
// updates it more often as a heartbeat, so the leader removes only a run whose manager is gone.
const RunLease = time.Minute

// IsRun reports whether a service is a run. It also checks the name, because a stored service may have the label from a
// user.
func IsRun(a swarm.Annotations) bool {
	return strings.HasPrefix(a.Name, RunPrefix) && a.Labels[Run] != ""
}

// FormatSize returns the value of [RunSize] for a height and a width.
func FormatSize(size [2]uint) string { return fmt.Sprintf("%dx%d", size[0], size[1]) }

// SizeOf returns the height and the width that a run's terminal begins with, or zeros.
func SizeOf(a swarm.Annotations) (size [2]uint) {
	if _, err := fmt.Sscanf(a.Labels[RunSize], "%dx%d", &size[0], &size[1]); err != nil {
		return [2]uint{}
	}
	return size
}
