package release

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/exec/filetree"
	"skep/store/labelspec"
	"skep/store/object"
)

// A writable directory of a Compose project, such as ./app, is stored in a volume (called a "folder" here). Each deploy
// uploads the directory's files as a version, and names that version in the spec of each service that mounts it. The
// volume is updated to a version whenever a task with that version starts.
//
// Two rules follow, and this file enforces them. All services that mount a folder must have the same version, or each
// task restart would switch the files back and forth. And a version must not be sent before it is meant to run, because
// it reaches all of those services at once.

// followers returns new specs for the services that are not in the Compose file but keep running, and that share a
// folder with a wanted service. They get the wanted version, or their next task would restore the old files. Services
// that run once are ignored on both sides, because the folder returns to the version of the other tasks when they
// finish.
func (p *planner) followers(wanted []swarm.ServiceSpec) (specs []swarm.ServiceSpec) {
	wanted = slices.DeleteFunc(slices.Clone(wanted), runsOnce)
	for _, step := range p.Release.Steps {
		live := p.now.Service(step.Name)
		if step.Action != object.StepLeave || runsOnce(live.Spec) {
			continue
		}
		spec := object.Copy(live.Spec)
		shares := false
		for volume := range versionsOf(&spec) {
			if i := slices.IndexFunc(wanted, func(other swarm.ServiceSpec) bool { return versionsOf(&other)[volume] != "" }); i >= 0 {
				copyVersion(&spec, &wanted[i], volume)
				shares = true
			}
		}
		if shares {
			specs = append(specs, spec)
		}
	}
	return specs
}

// runsOnce reports whether a service is a job, or has tasks that are never restarted.
func runsOnce(spec swarm.ServiceSpec) bool {
	policy := spec.TaskTemplate.RestartPolicy
	neverRestarts := policy != nil && policy.Condition == swarm.RestartPolicyConditionNone
	return object.IsJob(spec.Mode) || neverRestarts
}

// addFollowers replaces the "leave" step of each of the [planner.followers] with one that gives it its new spec. They
// are bystanders, so they do not affect the outcome.
func (p *planner) addFollowers(wanted []swarm.ServiceSpec) {
	for _, spec := range p.followers(wanted) {
		p.Release.Steps = slices.DeleteFunc(p.Release.Steps, func(step object.ReleaseStep) bool { return step.Name == spec.Name })
		warnings := p.Warnings
		p.add(spec)
		p.Warnings = warnings // its spec is based on the live one, so the warnings about undoing manual changes do not apply
		p.Release.Step(spec.Name).Bystander = true
	}
}

// migrationInFolder returns the unfinished migration that shares a folder with the service of a step, or "". The step
// waits for it even without depends_on. Otherwise its task would put the new files into the folder while the services
// that do wait still run the old code.
func (s State) migrationInFolder(r *object.Release, step *object.ReleaseStep) string {
	own := versionsOf(step.Spec)
	mayHaveToWait := !r.AtOnce && s.hasOtherVersion(own)
	if !mayHaveToWait || isNeededByMigration(r, step) {
		return ""
	}
	for i := range r.Steps {
		job := &r.Steps[i]
		if !runsMigration(r, job) {
			continue
		}
		if sharesFolder(job.Spec, own) && (job.Unsent() || s.statusOf(r, job).condition != settled) {
			return job.Name
		}
	}
	return ""
}

// hasOtherVersion reports whether a service has another version of one of these folders, which a failed migration
// would have to leave in place.
func (s State) hasOtherVersion(folders map[string]string) bool {
	for _, live := range s.Services {
		for volume, version := range versionsOf(&live.Spec) {
			if wanted, ok := folders[volume]; ok && wanted != version {
				return true
			}
		}
	}
	return false
}

func sharesFolder(spec *swarm.ServiceSpec, folders map[string]string) bool {
	for volume := range versionsOf(spec) {
		if folders[volume] != "" {
			return true
		}
	}
	return false
}

// runsMigration reports whether a step runs a pre-deploy command, or a job that other services wait for.
func runsMigration(r *object.Release, step *object.ReleaseStep) bool {
	sendsSpec := step.Action == object.StepUpdate || step.Action == object.StepCreate
	if !sendsSpec || step.Skips {
		return false
	}
	isAwaitedJob := object.IsJob(step.Spec.Mode) && len(dependentsOf(r, step.Name)) > 0
	return isAwaitedJob || step.Spec.Labels[labelspec.PreDeploy] != ""
}

// isNeededByMigration reports whether a step runs a migration, or a migration depends on its service, directly or
// indirectly. Such a step must not wait for migrations.
func isNeededByMigration(r *object.Release, step *object.ReleaseStep) bool {
	found := []*object.ReleaseStep{step}
	for i := 0; i < len(found); i++ {
		if runsMigration(r, found[i]) {
			return true
		}
		isKnown := func(other *object.ReleaseStep) bool { return slices.Contains(found, other) }
		found = append(found, slices.DeleteFunc(dependentsOf(r, found[i].Name), isKnown)...)
	}
	return false
}

// withAppliedVersions gives a spec of release r the versions that its folders really had at that time. If r could not
// apply a version, for example because tasks had changed the same files, the one from the last good release before is
// used. A rollback must not deploy files that have never run.
func (s State) withAppliedVersions(r *object.Release, spec swarm.ServiceSpec) swarm.ServiceSpec {
	for volume := range versionsOf(&spec) {
		wasWithheld := false
		for _, earlier := range slices.Backward(s.upTo(r)) {
			ran := specIn(earlier, spec.Name)
			hasRun := ran != nil && (earlier == r || earlier.Outcome == object.Succeeded)
			// Unarrived lists the volumes to which a release could not apply its version. It does not cover bystanders,
			// the services that do not count for the release's outcome, so those releases say nothing.
			if !hasRun || earlier.Step(spec.Name).Bystander {
				continue
			}
			if slices.Contains(earlier.Unarrived, volume) {
				wasWithheld = true
				continue
			}
			if wasWithheld {
				copyVersion(&spec, ran, volume)
			}
			break
		}
	}
	return spec
}

// copyVersion gives spec the same version of a volume's folder as other, by copying the label and the secrets with the
// files. It does nothing if other has no version of that folder.
func copyVersion(spec, other *swarm.ServiceSpec, volume string) {
	own, others := versionsOf(spec)[volume], versionsOf(other)[volume]
	if others == "" || others == own {
		return
	}
	c := spec.TaskTemplate.ContainerSpec
	c.Labels[labelspec.Versions] = strings.Replace(c.Labels[labelspec.Versions], volume+"="+own, volume+"="+others, 1)
	isPart := func(ref *swarm.SecretReference) bool {
		return ref.File != nil && path.Dir(ref.File.Name) == filetree.VersionTarget(volume)
	}
	c.Secrets = slices.DeleteFunc(c.Secrets, isPart)
	for _, ref := range secretsOf(other) {
		if isPart(ref) {
			c.Secrets = append(c.Secrets, object.Copy(ref))
		}
	}
	slices.SortStableFunc(c.Secrets, func(a, b *swarm.SecretReference) int { return cmp.Compare(a.SecretName, b.SecretName) }) // as a deploy does
}

// versionsOf returns the versions of the folders that a spec carries, by the names of their volumes.
func versionsOf(spec *swarm.ServiceSpec) map[string]string {
	versions, _ := labelspec.FolderVersions(cmp.Or(spec.TaskTemplate.ContainerSpec, &swarm.ContainerSpec{}).Labels) // the swarm has checked it
	return versions
}
