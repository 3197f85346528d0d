package stackapi

import (
	"context"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/pipeline"
	"skep/admin/engine/stackstate"
	"skep/admin/engine/swarmapi"
	"skep/exec/filetree"
	"skep/store"
	"skep/store/errkind"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// skep stack deploy adds mounts that the Compose file does not spell out: volumes for the project's folders and for an
// image's VOLUME, and files that travel. docker stack deploy makes a spec without them from the same file, and the
// service would start empty.

// AddedMountsStep refuses a spec that was made anew by another client, if it lacks a mount that Skep has added.
func AddedMountsStep() pipeline.Step {
	return pipeline.Step{For: pipeline.Request, Check: func(_ context.Context, c *pipeline.Change) error {
		if c.Old == nil {
			return nil
		}
		return guardMounts(c.State, c.Old, *c.Spec)
	}}
}

func guardMounts(s *store.Snapshot, old *object.Service, spec swarm.ServiceSpec) error {
	stack := old.Spec.Labels[api.StackLabel]
	if s.LastRelease(stack) == nil { // without stored releases, Skep's own client sends the specs, too
		return nil
	}
	// service update edits the present spec, and so keeps the marks: its user removes a mount on purpose.
	if !hasMarks(old.Spec) || hasMarks(spec) {
		return nil
	}
	lost := lostMounts(s, old.Spec, spec)
	if len(lost) == 0 {
		return nil
	}
	return errkind.Errorf(errdefs.ErrFailedPrecondition, "service %s would lose %s, which 'skep stack deploy' set up: deploy the file with 'skep stack deploy %s'",
		spec.Name, strings.Join(lost, " and "), stack)
}

// hasMarks reports whether a spec has a label that only Skep's translation of a Compose file sets.
func hasMarks(spec swarm.ServiceSpec) bool {
	inner := swarmapi.ContainerOf(spec).Labels
	marks := []string{spec.Labels[labelspec.Compose], spec.Labels[labelspec.SharedWith], inner[labelspec.Files], inner[labelspec.Versions]}
	return slices.ContainsFunc(marks, func(value string) bool { return value != "" })
}

// lostMounts describes the mounts that Skep has added to old, and that spec lacks.
func lostMounts(s *store.Snapshot, old, spec swarm.ServiceSpec) (lost []string) {
	decided := stackstate.Decisions(s, old.Labels[api.StackLabel]).Mounts
	for _, m := range swarmapi.ContainerOf(old).Mounts {
		v := volumes.Named(s, m.Source)
		ofFolder := v != nil && (v.Labels[labelspec.Folder] != "" || v.Labels[labelspec.File] != "")
		wasAnonymous := m.Type == mount.TypeVolume && strings.HasPrefix(m.Source, old.Name+"_anon")
		isDecided := slices.ContainsFunc(decided, func(d object.MountDecision) bool { return d.Service == old.Name && d.Data == m.Source })
		if at := object.PlaceAt(&old, m.Target); (ofFolder || wasAnonymous || isDecided) && at != object.PlaceAt(&spec, m.Target) {
			lost = append(lost, "its data at "+m.Target)
		}
	}
	targets, _ := labelspec.List(swarmapi.ContainerOf(old).Labels[labelspec.Files]) // the swarm has checked it
	for _, target := range targets {
		isPart := func(ref *swarm.SecretReference) bool {
			return ref.File != nil && ref.File.Name == filetree.PartTarget(target, 0)
		}
		if !slices.ContainsFunc(swarmapi.ContainerOf(spec).Secrets, isPart) {
			lost = append(lost, "its files at "+target)
		}
	}
	return lost
}
