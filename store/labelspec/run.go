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

// RunLease is how long a run may go without a write. The manager that serves its client writes it
// more often, so the leader removes only a run whose manager has gone.
const RunLease = time.Minute

// IsRun reports whether a service is a run. The label alone may be one that an early version has stored unchecked.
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
