package cron

import (
	"fmt"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
	"skep/store/object"
)

const (
	// keptRuns is how many runs keep their tasks, the current one included.
	keptRuns = 3
	// recheck limits a wait, because a timer does not notice when the clock is set.
	recheck = time.Minute
	// maxSetBack is how far a clock may go back without a due time running again. Beyond it the
	// earlier clock was wrong, and to wait for its time would stop the job for as long.
	maxSetBack = 24 * time.Hour
)

// Running reports whether a job has a schedule, and a run is under way.
func Running(s *object.Service) bool {
	return s.Cron != nil && s.Cron.Started != 0 && s.Cron.Ended == 0
}

// Kept reports whether a task belongs to one of the last runs of a job with a schedule.
func Kept(s *object.Service, t *object.Task) bool {
	return s.Cron != nil && t.JobIteration != nil && t.JobIteration.Index+keptRuns > s.JobStatus.JobIteration.Index
}

// Created completes a service that store.CreateService has returned. A job with a schedule waits
// for its first due time.
func Created(s *object.Service, now time.Time) {
	if Scheduled(&s.Spec) {
		s.Cron, s.UpdateStatus = &object.CronStatus{Handled: now.UnixNano()}, deployed(now)
	}
}

// Changed completes a service s that store.UpdateService or store.RollbackService has made of old.
// They begin a new run of a job. If it has or had a schedule, that stands only if forced is set.
func Changed(old, s *object.Service, forced bool, now time.Time) {
	if !Scheduled(&s.Spec) {
		s.Cron = nil
		if old.Cron != nil && !forced {
			unschedule(old, s, now)
		}
		return
	}
	if s.Cron == nil {
		s.Cron = new(object.CronStatus)
	}
	if was, is := old.Spec.Labels, s.Spec.Labels; old.Cron == nil || was[labelspec.Cron] != is[labelspec.Cron] || was[labelspec.CronZone] != is[labelspec.CronZone] {
		s.Cron.Handled = max(s.Cron.Handled, now.UnixNano())
	}
	if forced {
		begin(s.Cron, now)
		return
	}
	s.JobStatus, s.UpdateStatus = new(*old.JobStatus), deployed(now)
}

// unschedule keeps the removal of a schedule from beginning a run. A run that is under way goes on.
func unschedule(old, s *object.Service, now time.Time) {
	s.JobStatus = new(*old.JobStatus)
	s.UpdateStatus = nil
	if !Running(old) {
		s.UpdateStatus = deployed(now) // see object.RunSkipped
		s.UpdateStatus.Message = "the schedule was removed, and the job was not run"
	}
}

// deployed is the status that ends the wait of docker's client. Without it, the client waits until
// the tasks of the current run have completed.
func deployed(now time.Time) *swarm.UpdateStatus {
	return &swarm.UpdateStatus{State: swarm.UpdateStateCompleted, StartedAt: &now, CompletedAt: &now, Message: "the job runs on its schedule"}
}

// ShownStatus returns the update status for clients. One that waits for a forced run learns from it
// that the run has failed.
func ShownStatus(s *object.Service) *swarm.UpdateStatus {
	if s.UpdateStatus != nil || s.Cron == nil || !s.Cron.Failed() {
		return s.UpdateStatus
	}
	return &swarm.UpdateStatus{
		State: swarm.UpdateStatePaused, StartedAt: new(time.Unix(0, s.Cron.Started)),
		Message: "the run has failed, see 'docker service ps " + s.Spec.Name + "'",
	}
}

func begin(c *object.CronStatus, now time.Time) {
	c.Started, c.Ended, c.Skipped, c.Why = now.UnixNano(), 0, 0, ""
}

// End returns the job with its run ended.
func End(s *object.Service, succeeded bool, now time.Time) *object.Service {
	s = object.Copy(s)
	if s.Cron.Ended = now.UnixNano(); succeeded {
		s.Cron.Succeeded = s.Cron.Ended
	}
	return s
}

// Plan returns a job with a schedule as it is once the due times up to now are handled, and when to
// plan again. It returns s itself if there are none.
func Plan(s *object.Service, now time.Time) (planned *object.Service, again time.Time) {
	set, err := parse(s.Spec.Labels)
	if err != nil {
		return skip(s, now, "its schedule cannot be read: "+err.Error()), time.Time{}
	}
	handled := time.Unix(0, s.Cron.Handled)
	due := set.schedule.Next(handled)
	if due.After(now) && handled.Sub(now) <= maxSetBack {
		return s, now.Add(min(due.Sub(now), recheck))
	}
	planned = object.Copy(s)
	planned.Cron.Handled = now.UnixNano()
	if due.After(now) {
		return planned, now
	}
	return set.handle(planned, due, now), now
}

// handle makes one run of the due times from due up to now, or notes why there is none. It may change s.
func (set settings) handle(s *object.Service, due, now time.Time) *object.Service {
	overlaps, oldest := Running(s), now.Add(-set.window)
	switch {
	case due.Before(oldest) && set.schedule.Next(oldest.Add(-1)).After(now):
		return skip(s, due, fmt.Sprintf("a run was missed, because the swarm had no leader for more than %v", set.window))
	case overlaps && !set.replace:
		return skip(s, due, "a run was skipped, because the previous one had not finished")
	}
	begin(s.Cron, now)
	s.JobStatus.JobIteration.Index++
	s.JobStatus.LastExecution = now
	if s.UpdateStatus == nil { // a client may still wait for the forced run
		s.UpdateStatus = deployed(now)
	}
	if overlaps {
		return skip(s, due, "a run was stopped, because the next one was due")
	}
	return s
}

// skip returns the job with the note that a run did not take place, or s itself if it has that note.
func skip(s *object.Service, due time.Time, why string) *object.Service {
	if s.Cron.Why == why {
		return s
	}
	s = object.Copy(s)
	s.Cron.Skipped, s.Cron.Why = due.UnixNano(), why
	return s
}
