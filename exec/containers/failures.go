package containers

import (
	"fmt"
	"time"

	"github.com/moby/moby/api/types/container"

	"skep/exec/containers/crashes"
	"skep/exec/containers/record"
)

// This file tells the ledger of crashes what containers do.

const (
	labelServiceID = "com.docker.swarm.service.id"
	// signalEffect is how long after a user's signal a container's exit is put down to that signal.
	signalEffect = 10 * time.Second
)

// failures reports containers that keep crashing, or that lose processes to their memory limit.
type failures struct {
	index  *index
	ledger *crashes.Ledger
	// unsaved has the kills during a write. Unlike crashes, a change of the service does not end them.
	unsaved *crashes.Ledger
}

// failureOf returns a failure of a container, without its details.
func failureOf(r *record.Container, at time.Time) crashes.Failure {
	f := crashes.Failure{Subject: crashes.Subject{Container: r.ID}, Name: r.Name, At: at}
	if !r.IsTask() {
		return f
	}
	f.Name = r.Config.Labels[labelServiceName]
	f.Service = r.Config.Labels[labelServiceID]
	if r.Extra.Spec != "" {
		f.Container = ""
		f.Spec = r.Extra.Spec
	}
	return f
}

// noteStart forgets the failures whose cause a start may have removed. before is the status before the start.
func (fs failures) noteStart(r *record.Container, before record.Status) {
	own := failureOf(r, time.Time{}).Subject
	// Without a restart policy, starts by a client count as restarts: it may be a systemd unit.
	byUser := before.Stopped || !before.Restarting && !r.Host.RestartPolicy.IsNone()
	switch {
	case own.Spec != "":
		fs.ledger.Forget(func(s crashes.Subject) bool { return s.Service == own.Service && s.Spec != own.Spec })
	case byUser:
		fs.forgetFailures(r.ID)
	}
}

// noteExit records a container's exit if it is a crash. s is its status after the exit.
func (fs failures) noteExit(c *instance, s record.Status) {
	r := c.Record()
	f := failureOf(&r, time.Now())
	signalled := c.signalled.Load()
	switch {
	case s.Stopped && r.IsTask() && c.healthStatus() == container.Unhealthy: // its task has stopped it for that
		f.Cause = "failed health check"
	case s.Stopped, s.ExitCode == 0, signalled != nil && time.Since(*signalled) < signalEffect:
		return
	case s.OOMKilled:
		f.Cause = fmt.Sprintf("out of memory, exit code %d", s.ExitCode)
	default:
		f.Cause = fmt.Sprintf("exit code %d", s.ExitCode)
	}
	f.GaveUp = r.Host.RestartPolicy.IsOnFailure() && !s.Restarting && s.Restarts > 0
	fs.ledger.Add(f)
}

func (fs failures) forgetFailures(id string) {
	fs.ledger.Forget(func(s crashes.Subject) bool { return s.Container == id })
}

// Failing is a container or service whose failures are a problem.
type Failing struct {
	crashes.Series
	// Elsewhere is set if the service has no task with that spec on this node now.
	Elsewhere bool
}

// Failing returns what keeps crashing, or has lost processes to its memory limit.
func (fs failures) Failing() (all []Failing) {
	for _, s := range fs.ledger.Problems(time.Now()) {
		if s.Spec != "" {
			all = append(all, Failing{Series: s, Elsewhere: !fs.hasTask(s.Spec)})
			continue
		}
		c := fs.index.get(s.Container)
		if c == nil || c.Status().Stopped || s.Killed && !c.Status().Running {
			continue
		}
		if s.Service == "" {
			s.Name = c.name() // it may have been renamed
		}
		all = append(all, Failing{Series: s})
	}
	return all
}

// hasTask reports whether a task with a spec runs or is about to.
func (fs failures) hasTask(spec string) bool {
	for _, c := range fs.index.all() {
		if s := c.Status(); c.Record().Extra.Spec == spec && (s.Running || s.FinishedAt.IsZero()) {
			return true
		}
	}
	return false
}
