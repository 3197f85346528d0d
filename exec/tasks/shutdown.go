package tasks

import (
	"errors"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"
	"golang.org/x/sys/unix"

	"skep/store/object"
)

// errMachineStopped begins like the error after a loss of power, which status also takes for no crash.
var errMachineStopped = errors.New("exit status lost: the container was stopped with its machine")

// stoppedWithMachine reports whether a task that is restarted only after a failure has ended with 0
// before the machine last started, and unseen by its node. Servers end that way when the machine
// shuts down, and have to come back.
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
