package problems

import (
	"fmt"
	"time"

	"github.com/moby/moby/api/types/swarm"
)

// Wait is what holds back the new tasks of a service.
type Wait struct {
	// For is the service that they wait for, and Why follows "which". Both may be empty.
	For, Why string
	// Missing is set if no service has the name For.
	Missing bool
	// Since is when the first task, drain or pre-deploy command began to wait; zero if none does.
	Since time.Time
	// Held counts the tasks that wait.
	Held uint64
	// Failed is why the pre-deploy command has failed, and Pending why its task has no node.
	Failed, Pending string
}

// waiting reports a failed pre-deploy command, and a wait that lasts.
func waiting(s swarm.Service, w Wait, now time.Time) []Problem {
	name := s.Spec.Name
	switch {
	case w.Failed != "":
		hint := fmt.Sprintf("skep service logs %[1]s  # to run it again: skep service update %[1]s", name)
		if s.PreviousSpec != nil {
			hint += "; to give up: skep service rollback " + name
		}
		return []Problem{New(PreDeployFailed, name).WithDetails(w.Failed).WithHint(hint)}
	case w.Since.IsZero() || now.Sub(w.Since).Abs() < startGrace:
		return nil
	case w.Pending != "":
		return []Problem{New(PreDeployPending, name).WithSince(w.Since).WithDetails(w.Pending).WithHint("skep service ps --no-trunc " + name)}
	default:
		look := "skep service ps --no-trunc " + w.For
		if w.Missing {
			look = "skep service ls"
		}
		return []Problem{New(TasksWait, name, w.For).WithSince(w.Since).
			WithDetails(w.For + " " + w.Why).
			WithHint(fmt.Sprintf("%s  # to start without %s: skep service update --label-rm skep.after %s", look, w.For, name))}
	}
}

// withoutHeld returns a service whose waiting tasks count as running, so that they are reported once.
func withoutHeld(s swarm.Service, w Wait) swarm.Service {
	if s.ServiceStatus != nil && w.Held > 0 {
		s.ServiceStatus = new(*s.ServiceStatus)
		s.ServiceStatus.RunningTasks += w.Held
	}
	if w.Failed != "" {
		s.UpdateStatus = nil
	}
	return s
}
