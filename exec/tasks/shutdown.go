package tasks

import (
	"errors"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"
	"golang.org/x/sys/unix"

	"skep/store/object"
)

// When a machine shuts down, servers get SIGTERM and usually exit with 0. Under the restart policy on-failure, such a
// task would count as complete, and its service would stay down after the reboot. This file recognizes that case, so
// that the task is reported as failed and is replaced.

// errMachineStopped begins with "exit status lost", like the error after a power cut. Those words give the task the
// reason [object.ReasonLost], which "skep status" does not count as a crash.
var errMachineStopped = errors.New("exit status lost: the container was stopped with its machine")

// stoppedWithMachine reports whether a container that has exited with 0 is taken to have been stopped by a shutdown: its
// task has the restart policy on-failure, is not part of a job, and ended before the last boot. Had it ended while the
// node was running, the node would have reported it then.
func stoppedWithMachine(a *object.Assignment, s *container.State, booted time.Time) bool {
	policy := a.Revision.Spec.RestartPolicy
	if s == nil || a.Task.JobIteration != nil || policy == nil || policy.Condition != swarm.RestartPolicyConditionOnFailure {
		return false
	}
	finished, err := time.Parse(time.RFC3339Nano, s.FinishedAt)
	return err == nil && !finished.IsZero() && finished.Before(booted)
}

// bootTime returns when the machine started, or the zero time.
func bootTime() time.Time {
	var up unix.Timespec
	if unix.ClockGettime(unix.CLOCK_BOOTTIME, &up) != nil {
		return time.Time{}
	}
	return time.Now().Add(-time.Duration(up.Nano()))
}
