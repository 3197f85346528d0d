package release

import (
	"cmp"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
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
