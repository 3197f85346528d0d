package swarmapi

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/cron"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/startorder"
	"skep/store/warning"
)

// scheduleWarnings tells what becomes of a job that loses its schedule.
func scheduleWarnings(old *object.Service, spec swarm.ServiceSpec) warning.List {
	losesSchedule := old.Cron != nil && !cron.Scheduled(&spec)
	if !losesSchedule || isForced(old, spec) {
		return nil
	}
	return warning.List{warning.New(warning.ScheduleRemoved, spec.Name,
		"job %s no longer has a schedule. This update does not run the job, but later updates do, such as 'skep service update --force %[1]s'", spec.Name)}
}

func isForced(old *object.Service, spec swarm.ServiceSpec) bool {
	return spec.TaskTemplate.ForceUpdate > old.Spec.TaskTemplate.ForceUpdate
}

// rerunWarnings warns of an update that runs a job again although it does not ask for that.
func rerunWarnings(old *object.Service, spec swarm.ServiceSpec) warning.List {
	runsAgain := isJobWithWork(old.Spec) && isJobWithWork(spec)
	hasSchedule := old.Cron != nil || cron.Scheduled(&spec)
	if !runsAgain || hasSchedule || isForced(old, spec) {
		return nil
	}
	return warning.List{warning.New(warning.JobRunsAgain, spec.Name,
		"job %s runs again from the beginning, as after each update, scale or rollback: "+
			"'skep stack deploy' reruns a job only if it has changed or failed", spec.Name)}
}

// isJobWithWork reports whether a spec is that of a job which is not scaled to zero.
func isJobWithWork(spec swarm.ServiceSpec) bool {
	if job := spec.Mode.ReplicatedJob; job != nil && job.TotalCompletions != nil {
		return *job.TotalCompletions > 0
	}
	return object.IsJob(spec.Mode)
}

// retryWarnings warns of a job whose failing run would never end.
func retryWarnings(spec swarm.ServiceSpec) warning.List {
	if !isJobWithWork(spec) {
		return nil
	}
	if p := spec.TaskTemplate.RestartPolicy; p != nil {
		isLimited := p.MaxAttempts != nil && *p.MaxAttempts > 0
		if isLimited || p.Condition == swarm.RestartPolicyConditionNone {
			return nil
		}
	}
	return warning.List{warning.Once(warning.JobRetriedForever, spec.Name,
		"job %s is retried forever if it does not succeed: create jobs with --restart-max-attempts, or max_attempts in their restart_policy", spec.Name)}
}

// migrationWarnings warns of a new image for a service that waits for a job. "docker stack deploy" updates services in any
// order, so the job may not have begun its next run.
func migrationWarnings(s *store.Snapshot, old *object.Service, spec swarm.ServiceSpec) (warnings warning.List) {
	stillWaits := old.Order != nil && spec.Labels[labelspec.After] != ""
	if !stillWaits || SplitImage(&old.Spec) == SplitImage(&spec) {
		return nil
	}
	for _, id := range startorder.Dependencies(s, old) {
		job, ok := s.Services.Get(id)
		if ok && object.IsJob(job.Spec.Mode) {
			warnings = append(warnings, warning.New(warning.StartsBeforeJob, spec.Name+" "+job.Spec.Name,
				"service %s waits for job %s, but may start its new image before the job runs again, because the job's previous run counts: "+
					"for a migration, use 'skep stack deploy' or the label %s", spec.Name, job.Spec.Name, labelspec.PreDeploy))
		}
	}
	return warnings
}
