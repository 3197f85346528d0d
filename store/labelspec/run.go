package labelspec

import (
	"encoding/json"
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

// IsTrial reports whether a service is a run that has no client, and only shows whether a spec works.
func IsTrial(a swarm.Annotations) bool { return IsRun(a) && a.Labels[RunTrial] != "" }

// FormatTrial returns the value of [RunTrial] for a service's labels. The labels of its routes cannot be the trial's
// own, because visitors would then reach it.
func FormatTrial(labels map[string]string) string {
	routes := map[string]string{}
	for name, value := range labels {
		if strings.HasPrefix(name, HTTPPrefix) {
			routes[name] = value
		}
	}
	text, _ := json.Marshal(routes) // strings cannot fail
	return string(text)
}

// TrialRoutes returns the labels that [FormatTrial] has kept.
func TrialRoutes(a swarm.Annotations) (labels map[string]string) {
	_ = json.Unmarshal([]byte(a.Labels[RunTrial]), &labels) // a wrong label gives no routes
	return labels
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
