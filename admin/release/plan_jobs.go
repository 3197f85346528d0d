package release

import (
	"cmp"
	"slices"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store/datapath"
	"skep/store/labelspec"
	"skep/store/object"
)

// isRunByRelease reports whether a service is a job that runs when it is updated.
func isRunByRelease(live *swarm.Service) bool {
	return live.JobStatus != nil && !isScheduled(&live.Spec)
}

// workOf returns a digest of what a job does, without where it runs and the labels of its service.
func workOf(spec swarm.ServiceSpec) string {
	task := spec.TaskTemplate
	task.Placement = nil
	return digest(swarm.ServiceSpec{TaskTemplate: task, Mode: spec.Mode})
}

// lastWork returns [workOf] a job's last run if that has completed, and else "". last may be nil.
func (s State) lastWork(last *object.Release, job *swarm.Service) string {
	if was := last.Step(job.Spec.Name); object.RunSkipped(job) && was != nil {
		return was.Done
	}
	if t := tallyOf(job, s.tasksOf(job), 0); len(t.completed) > 0 && uint64(len(t.completed)) >= s.wantedTasks(job) {
		return workOf(job.Spec)
	}
	return ""
}

// jobChanges decides whether a job runs again, and returns the changes of its spec with that decision.
func (p *planner) jobChanges(step *object.ReleaseStep, live *swarm.Service, changes []api.StackChange) []api.StackChange {
	step.Run = live.JobStatus.JobIteration.Index + 1
	step.Done = p.now.lastWork(p.last, live)
	goesBack := p.want.BackTo != nil
	hasOtherData := !goesBack && p.hasOtherData(step.Spec)
	// A run that has failed is due again with each deploy, and holds back the services that wait for it.
	if len(changes) == 0 && !hasOtherData && !p.now.jobHasFailed(live) {
		return nil
	}
	if slices.ContainsFunc(p.now.tasksOf(live), Task.runs) {
		p.warn("job %s is still running, and is stopped", step.Name)
	}
	// Only the leader can change a job without running it, and it has the releases.
	isDone := p.last != nil && !hasOtherData && step.Done == workOf(*step.Spec)
	if step.Skips = goesBack || isDone; step.Skips {
		return append(changes, api.StackChange{Field: "Job", To: "does not run again"})
	}
	return append(changes, api.StackChange{Field: "Job", To: "runs again"})
}

// warnOfUnseenFiles names the jobs that do not run although a service that waits for them changes, and
// that mount a folder of a node. New migrations may lie there, of which no spec says anything.
func (p *planner) warnOfUnseenFiles() {
	for _, job := range p.Release.Steps {
		if job.Action != object.StepKeep || !object.IsJob(job.Spec.Mode) || p.want.BackTo != nil {
			continue
		}
		c := cmp.Or(job.Spec.TaskTemplate.ContainerSpec, &swarm.ContainerSpec{})
		i := slices.IndexFunc(c.Mounts, func(m mount.Mount) bool { return m.Type == mount.TypeBind && datapath.Is(m.Source) })
		isNeeded := slices.ContainsFunc(p.Release.Steps, func(s object.ReleaseStep) bool {
			return s.Spec != nil && s.Changes() && slices.Contains(waitsFor(p.want.Stack, s.Spec), job.Name)
		})
		if i >= 0 && isNeeded && c.Labels[labelspec.JobInputs] == "" {
			p.warn("job %s is unchanged, and does not run. If its files in %s have changed, run it with: skep service update --force %[1]s", job.Name, c.Mounts[i].Source)
		}
	}
}

// hasOtherData reports whether a service that a job waits for, such as its database, is new or gets other data.
func (p *planner) hasOtherData(job *swarm.ServiceSpec) bool {
	return slices.ContainsFunc(waitsFor(p.want.Stack, job), func(name string) bool {
		other, live := p.Release.Step(name), p.now.Service(name)
		if other == nil || other.Spec == nil {
			return false
		}
		return live == nil || slices.ContainsFunc(lossesOf(p.want.Stack, mountsOf(&live.Spec), other.Spec), func(l Loss) bool { return !l.ReadOnly })
	})
}

// withoutRun returns the spec that a rollback gives a service, normally that of the earlier release. The
// exception is a service that runs once and exits, but is not declared as a job: the earlier spec would make
// it repeat the earlier work. It keeps its present spec, unless it still has tasks that start or run.
func (p *planner) withoutRun(was *object.ReleaseStep) swarm.ServiceSpec {
	live := p.now.Service(was.Name)
	if live == nil || live.JobStatus != nil || !was.Completed || same(live.Spec, *was.Spec) {
		return *was.Spec
	}
	if t := tallyOf(live, p.now.tasksOf(live), 0); len(t.coming) > 0 || len(t.running) > 0 {
		p.warn("service %s has not ended, so it runs once more as release %d had it", was.Name, p.want.BackTo.Number)
		return *was.Spec
	}
	p.Notes = append(p.Notes, was.Name+" has run and ended, and stays as it is")
	return live.Spec
}
