package release

import (
	"cmp"
	"maps"
	"slices"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store/datapath"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/warning"
)

// Updating a job runs it again, which is not always wanted: a database migration should run for a new image, but not
// for a new label or in a rollback. This file decides whether a release runs a job. For that it compares the job's
// "work", a digest of the parts of its spec that affect what it does, with the work of its last completed run.

// isRunByRelease reports whether a service is a job that runs when it is updated.
func isRunByRelease(live *swarm.Service) bool {
	return live.JobStatus != nil && !isScheduled(&live.Spec)
}

// workOf returns a digest of a job's task template and mode. The placement and the service's labels are left out.
func workOf(spec swarm.ServiceSpec) string {
	task := spec.TaskTemplate
	task.Placement = nil
	return digest(swarm.ServiceSpec{TaskTemplate: task, Mode: spec.Mode})
}

// hasDone reports whether a job's last run has done the work of a spec. A job whose spec a rollback has changed without
// running it counts as having run with that older spec, so the next deploy of the newer spec runs it again.
func (p *planner) hasDone(job *swarm.Service, spec swarm.ServiceSpec) bool {
	t := groupTasks(job, p.now.tasksOf(job), 0)
	hasCompleted := len(t.completed) > 0 && uint64(len(t.completed)) >= p.now.wantedTasks(job)
	// "secret update" does not update jobs. If the job only gets such an updated secret now, that is no reason to run
	// it.
	rotated := operations{secrets: operationsOf(&spec).secrets}
	maps.DeleteFunc(rotated.secrets, func(_, id string) bool { return !p.now.Rotated[id] })
	isDone := hasCompleted || object.RunSkipped(job)
	return isDone && workOf(rotated.appliedTo(job.Spec)) == workOf(spec)
}

// jobChanges decides whether a job runs again, and records that in step. It returns changes with an entry for the
// decision, or nil if the job needs no request.
func (p *planner) jobChanges(step *object.ReleaseStep, live *swarm.Service, changes []api.StackChange) []api.StackChange {
	step.Run = live.JobStatus.JobIteration.Index + 1
	isRollback := p.want.BackTo != nil
	hasOtherData := !isRollback && p.hasOtherData(step.Spec)
	// An unchanged job still needs a request if its database has other data now, or if its last run has failed. A
	// failed run holds back the services that depend on the job, so each deploy repeats it.
	isStopped := p.want.StopJobs && p.now.Migrates(live)
	needsRequest := hasOtherData || isStopped || p.now.jobHasFailed(live)
	if len(changes) == 0 && !needsRequest {
		return nil
	}
	if isStopped {
		p.warn(warning.JobStopped, step.Name, "job %s is still running, and will be stopped", step.Name)
	}
	// Only the leader can update a job without running it. An earlier release shows that the swarm stores releases,
	// and so that the leader sends this one.
	isDone := p.last != nil && !hasOtherData && p.hasDone(live, *step.Spec)
	step.Skips = isRollback || isDone
	if step.Skips {
		return append(changes, api.StackChange{Field: "Job", To: "does not run again"})
	}
	return append(changes, api.StackChange{Field: "Job", To: "runs again"})
}

// warnOfUnseenFiles warns of each unchanged job that bind-mounts a directory, if a service that depends on the job
// changes. The directory may hold new migrations, which the spec does not show. A job with the label JobInputs needs no
// warning, because that label is a checksum of those files.
func (p *planner) warnOfUnseenFiles() {
	if p.want.Unpinned {
		return // the plan of the release itself warns
	}
	for _, job := range p.Release.Steps {
		isKeptJob := job.Action == object.StepKeep && object.IsJob(job.Spec.Mode)
		if !isKeptJob || p.want.BackTo != nil {
			continue
		}
		c := cmp.Or(job.Spec.TaskTemplate.ContainerSpec, &swarm.ContainerSpec{})
		i := slices.IndexFunc(c.Mounts, func(m mount.Mount) bool { return m.Type == mount.TypeBind && datapath.Is(m.Source) })
		isNeeded := slices.ContainsFunc(p.Release.Steps, func(s object.ReleaseStep) bool {
			getsNewSpec := s.Spec != nil && s.Changes()
			return getsNewSpec && slices.Contains(waitsFor(p.want.Stack, s.Spec), job.Name)
		})
		hasUntrackedFiles := i >= 0 && c.Labels[labelspec.JobInputs] == ""
		if hasUntrackedFiles && isNeeded {
			p.warn(warning.JobFilesUnseen, job.Name, "job %s is unchanged, and does not run. If its files in %s have changed, run it with 'skep service update --force %[1]s'", job.Name, c.Mounts[i].Source)
		}
	}
}

// hasOtherData reports whether a service that a job waits for, such as its database, is new or gets other data.
func (p *planner) hasOtherData(job *swarm.ServiceSpec) bool {
	return slices.ContainsFunc(waitsFor(p.want.Stack, job), func(name string) bool {
		other := p.Release.Step(name)
		live := p.now.Service(name)
		if other == nil || other.Spec == nil {
			return false
		}
		return live == nil || slices.ContainsFunc(lossesOf(p.want.Stack, mountsOf(&live.Spec), other.Spec), func(l Loss) bool { return !l.ReadOnly })
	})
}

// rollbackSpec returns the spec that a rollback gives a service, normally that of the earlier release. The exception is
// a service that runs once and exits, but is not declared as a job: the earlier spec would make it repeat the earlier
// work. It keeps its present spec, unless it still has tasks that start or run.
func (p *planner) rollbackSpec(old *object.ReleaseStep) swarm.ServiceSpec {
	live := p.now.Service(old.Name)
	restored := p.now.restored(p.want.BackTo, old.Name)
	runsAsService := live != nil && live.JobStatus == nil
	if !runsAsService || sameSpec(live.Spec, *old.Spec) {
		return restored
	}
	// If a run takes longer than its release, that release does not record the completion, so earlier releases are
	// checked too.
	hasCompleted := func(r *object.Release) bool { return r.Step(old.Name) != nil && r.Step(old.Name).Completed }
	isJob := p.now.actsAsJob(live) && slices.ContainsFunc(p.now.upTo(p.want.BackTo), hasCompleted)
	if !isJob && !old.Completed {
		return restored
	}
	if t := groupTasks(live, p.now.tasksOf(live), 0); !isJob && len(t.pending)+len(t.running) > 0 {
		p.warn(warning.UnfinishedRunsAgain, old.Name, "service %s has not finished, so it runs again with its spec from release %d", old.Name, p.want.BackTo.Number)
		return restored
	}
	p.Notes = append(p.Notes, old.Name+" has already run to completion, so it is not rolled back")
	return live.Spec
}
