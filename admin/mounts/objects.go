package mounts

import (
	"context"
	"fmt"

	"skep/admin/api"
	"skep/admin/compose"
	"skep/store/labelspec"
	"skep/store/object"
)

// ReadObjects is [compose.ReadObjects] for a server: it also decides the mounts of a file that no client has
// translated. A server has no checkout, so the project's paths keep the files that they have.
func ReadObjects(ctx context.Context, stack string, req api.StackRequest) (api.StackObjects, error) {
	if req.Swarm == nil {
		return compose.ReadObjects(ctx, stack, req)
	}
	in := Input{Swarm: NewSwarm(stack, req.Swarm)}
	in.Swarm.Restricted = true
	var plan Plan
	objects, err := compose.ReadObjectsWith(ctx, stack, req, func(project *compose.Project) (err error) {
		in.Project = project
		if names := NamedVolumes(project); len(names) > 0 {
			in.Swarm.Local = req.Swarm.Holders(names)
		}
		if plan, err = Decide(in); err != nil {
			return err
		}
		if err = keepFiles(in.Swarm, plan); err == nil {
			Rewrite(in, plan)
		}
		return err
	})
	if err != nil || len(objects.Services) == 0 {
		return objects, err
	}
	objects.Decided.Mounts = plan.Decisions(in.Swarm)
	objects.Mounts, objects.NewMounts = plan.Lines(in)
	for _, v := range plan.Named {
		if v.IsNew() {
			objects.Volumes = append(objects.Volumes, v.Request(in.Swarm))
		}
	}
	return objects, nil
}

// keepFiles does the part of a client with a checkout, as far as the running services have its results.
func keepFiles(s *Swarm, plan Plan) error {
	for _, m := range plan.Paths {
		lacksParts := m.As == object.MountFiles && !m.Kept
		if lacksParts && m.Earlier.Source == m.Key { // the folder was empty
			m.Parts, m.Size = s.Parts(m.Earlier.Service, m.Target), "0 files"
		}
		if inputs := s.Container(m.Service).Labels[labelspec.JobInputs]; inputs != "" {
			SetLabel(m.Service, labelspec.JobInputs, inputs)
		}
		lacksFiles := m.As == object.MountFiles && len(m.Parts) == 0
		awaitsFiles := m.Folder != nil && !m.Folder.Filled && !m.Folder.Local
		if lacksFiles || awaitsFiles {
			return fmt.Errorf("service %s needs the files of %s: run 'skep stack deploy' in the project directory to upload them", m.Service.Name, m.Key)
		}
	}
	return nil
}
