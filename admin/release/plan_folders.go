package release

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/exec/filetree"
	"skep/store/labelspec"
	"skep/store/object"
)

// The volume of a project's folder gets a version of its files when a task that carries the version starts. A failed
// migration has thus brought its files although the application was never updated. A rollback runs no job, and would
// leave them there.

// restartForFolders restarts the unchanged services that share a folder with a job which gets another version of it
// without running, or with a service that is removed.
func (p *planner) restartForFolders() {
	var left []map[string]string
	for _, step := range p.Release.Steps {
		if step.Skips || step.Action == object.StepRemove {
			left = append(left, versionsOf(&p.now.Service(step.Name).Spec))
		}
	}
	for i := range p.Release.Steps {
		step := &p.Release.Steps[i]
		if step.Action != object.StepKeep || object.IsJob(step.Spec.Mode) {
			continue
		}
		if slices.ContainsFunc(left, func(other map[string]string) bool { return hasOtherVersion(other, step.Spec) }) {
			step.Action = object.StepUpdate
			step.Run = p.now.Service(step.Name).Spec.TaskTemplate.ForceUpdate + 1
			p.Changes[step.Name] = []api.StackChange{{Field: "Files", To: "as in this release"}}
		}
	}
}

// withArrivedFiles gives a spec of release r the versions that its folders really had then. A rollback must not bring
// edits that were withheld, and so have never run.
func (s State) withArrivedFiles(r *object.Release, spec swarm.ServiceSpec) swarm.ServiceSpec {
	for volume := range versionsOf(&spec) {
		wasWithheld := false
		for _, earlier := range slices.Backward(s.upTo(r)) {
			ran := specIn(earlier, spec.Name)
			hasRun := ran != nil && (earlier == r || earlier.Outcome == object.Succeeded)
			if !hasRun || earlier.Step(spec.Name).Bystander { // nobody has asked about a bystander's folders
				continue
			}
			if slices.Contains(earlier.Unarrived, volume) {
				wasWithheld = true
				continue
			}
			if wasWithheld {
				takeVersion(&spec, ran, volume)
			}
			break
		}
	}
	return spec
}

// takeVersion gives spec the label and the secrets with which another carries the folder of a volume, if it does.
func takeVersion(spec, other *swarm.ServiceSpec, volume string) {
	own, others := versionsOf(spec)[volume], versionsOf(other)[volume]
	if others == "" {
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

func hasOtherVersion(versions map[string]string, spec *swarm.ServiceSpec) bool {
	for volume, own := range versionsOf(spec) {
		if other, ok := versions[volume]; ok && other != own {
			return true
		}
	}
	return false
}
