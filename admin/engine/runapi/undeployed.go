package runapi

import (
	"context"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/exec/filetree"
	"skep/store"
	"skep/store/errkind"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// A project's tools often have a profile, so that no deploy starts them. The swarm does not know such a service, and
// the client sends its task. That may share data with the services that run, which the command must find as it is.

// find returns the service that a command is to be like, and notes for the user.
func (a *API) find(ctx context.Context, s *store.Snapshot, stack, name string, req api.RunRequest) (*object.Service, []string, error) {
	svc, err := serviceOf(s, stack, name)
	if err == nil || req.Task == nil {
		return svc, nil, err
	}
	spec := swarm.ServiceSpec{TaskTemplate: *req.Task}
	spec.Name, spec.Labels = stack+"_"+name, map[string]string{api.StackLabel: stack}
	svc, notes, err := a.Services.Undeployed(ctx, s, spec, req.Logins)
	if err != nil {
		return nil, nil, err
	}
	for _, use := range volumes.UsesIn(s, svc, 1) {
		if use.Volume == nil {
			return nil, nil, errkind.Errorf(errdefs.ErrFailedPrecondition, "volume %s does not exist: create it with 'skep volume create --driver skep'", use.Name)
		}
	}
	withholdEdits(s, svc)
	return svc, notes, nil
}

// withholdEdits drops the versions of the folders that a running service mounts too. Only a deploy changes those.
func withholdEdits(s *store.Snapshot, svc *object.Service) {
	c := svc.Spec.TaskTemplate.ContainerSpec
	versions, _ := labelspec.FolderVersions(c.Labels) // it has been checked
	delete(c.Labels, labelspec.Versions)
	var kept []string
	for volume, version := range versions {
		if sharer(s, svc, volume) == nil {
			kept = append(kept, volume+"="+version)
			continue
		}
		parts := map[string]bool{}
		for i := range c.Secrets {
			parts[filetree.PartTarget(filetree.VersionTarget(volume), i)] = true
		}
		c.Secrets = slices.DeleteFunc(c.Secrets, func(ref *swarm.SecretReference) bool { return ref.File != nil && parts[ref.File.Name] })
	}
	if len(kept) > 0 {
		c.Labels[labelspec.Versions] = strings.Join(kept, ",")
	}
}

// sharer returns a deployed service of svc's stack that mounts a source, or nil.
func sharer(s *store.Snapshot, svc *object.Service, source string) *object.Service {
	for other := range s.Services.All() {
		c := other.Spec.TaskTemplate.ContainerSpec
		isOfStack := c != nil && other.Spec.Labels[api.StackLabel] == svc.Spec.Labels[api.StackLabel]
		if isOfStack && source != "" && slices.ContainsFunc(c.Mounts, func(m mount.Mount) bool { return m.Source == source }) {
			return other
		}
	}
	return nil
}

// dataOwner returns the service whose node has the local data of svc. That is another one only if svc is not deployed.
func dataOwner(s *store.Snapshot, svc *object.Service) *object.Service {
	if _, isDeployed := s.Services.Get(svc.ID); isDeployed {
		return svc
	}
	for _, m := range svc.Spec.TaskTemplate.ContainerSpec.Mounts {
		m.ReadOnly = false // a backup reads what the other service writes
		holdsData := homes.MountsData(&swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Mounts: []mount.Mount{m}}})
		if other := sharer(s, svc, m.Source); holdsData && other != nil && hasLocalData(s, other) {
			return other
		}
	}
	return svc
}
