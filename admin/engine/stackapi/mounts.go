package stackapi

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/moby/moby/client"

	"skep/admin"
	"skep/admin/api"
	"skep/exec/filetree"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// compareTimeout limits how long the outcome of a release waits for the homes of its folders.
const compareTimeout = 10 * time.Second

// mergedMounts returns what a stack stores about its mounts after a deploy.
func mergedMounts(before, sent object.Decisions, role admin.Role) []object.MountDecision {
	if sent.ReadAs == "" { // an older client sends no decisions
		return before.Mounts
	}
	if role >= admin.Admin {
		return sent.Mounts
	}
	// An admin's next deploy mounts the node's path that is stored here, so nobody else may choose one.
	isBind := func(m object.MountDecision) bool { return m.As == object.MountBind }
	binds := slices.DeleteFunc(slices.Clone(before.Mounts), func(m object.MountDecision) bool { return !isBind(m) })
	return append(slices.DeleteFunc(slices.Clone(sent.Mounts), isBind), binds...)
}

// createVolumes creates the named volumes of a file that are to be volumes of the swarm.
func (a *API) createVolumes(ctx context.Context, wanted api.StackObjects) error {
	self, err := a.client()
	if err != nil {
		return err
	}
	for _, v := range wanted.Volumes {
		if _, err = self.VolumeCreate(ctx, client.VolumeCreateOptions{Name: v.Name, Driver: v.Driver, DriverOpts: v.DriverOpts, Labels: v.Labels}); err != nil {
			return fmt.Errorf("create volume %s: %w", v.Name, err)
		}
	}
	for _, v := range wanted.Volumes { // only now is it known which services they link
		if err = a.Services.Volumes.Place(ctx, v.Name, wanted.Services); err != nil {
			return err
		}
	}
	return nil
}

// missedEdits describes what the folders of a release lack of the versions that it carries.
type missedEdits struct {
	// volumes have met a task's change, and withheld has a sentence for each.
	volumes, withheld []string
	// warnings name the ignored files that were left out, and the files that were not removed.
	warnings []string
}

// findMissedEdits asks the homes of a release's folders, which know the answer only once the tasks have started. A home
// that cannot tell is passed over.
func (a *API) findMissedEdits(ctx context.Context, s *store.Snapshot, r *object.Release) (missed missedEdits) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	// The question changes nothing, and the answer has only names of the release's own files.
	ctx = admin.WithPrincipal(ctx, admin.Principal{Name: r.By, Transport: "release", Detail: r.ID, Role: admin.Admin})
	asked := map[string]bool{}
	for _, step := range r.Steps {
		hasContainer := step.Spec != nil && step.Spec.TaskTemplate.ContainerSpec != nil
		if !hasContainer || step.Bystander {
			continue
		}
		versions, _ := labelspec.FolderVersions(step.Spec.TaskTemplate.ContainerSpec.Labels) // the plan has checked it
		for name, version := range versions {
			v := volumes.Named(s, name)
			homeIsUp := v != nil && volumes.Up(s, v.Home)
			if !homeIsUp || asked[name] {
				continue
			}
			asked[name] = true
			folder := cmp.Or(v.Labels[labelspec.Folder], v.Labels[labelspec.File], name)
			change := cmp.Or(a.tryMerge(ctx, name, version), &filetree.Change{})
			if len(change.Spared) > 0 && len(change.Conflicts) == 0 {
				missed.warnings = append(missed.warnings, filetree.SparedWarning(folder, change.Spared))
			}
			switch {
			case len(change.Conflicts) > 0:
				missed.volumes = append(missed.volumes, name)
				text := filetree.Withheld(folder, change.Conflicts)
				if r.IsRollback() { // a deploy's client has the remedy
					text += ". " + filetree.ConflictAdvice
				}
				missed.withheld = append(missed.withheld, text)
			case len(change.LeftOut) > 0:
				missed.warnings = append(missed.warnings, filetree.StaleWarning(folder, change.LeftOut))
			}
		}
	}
	return missed
}

// noteIn adds the missed edits to a release. Below the format level of their fields they are all warnings.
func (m missedEdits) noteIn(r *object.Release, level object.Format) {
	add := func(list *[]string, texts []string) {
		for _, text := range slices.Sorted(slices.Values(texts)) {
			if !slices.Contains(*list, text) {
				*list = append(*list, text)
			}
		}
	}
	add(&r.Warnings, m.warnings)
	if level < api.DecisionsLevel {
		add(&r.Warnings, m.withheld)
		return
	}
	add(&r.Withheld, m.withheld)
	add(&r.Unarrived, m.volumes)
}

// stillWithheld asks again for a deploy that changes no service, and so is not carried out. Its client may lack the
// right to ask.
func (a *API) stillWithheld(ctx context.Context, s *store.Snapshot, r *object.Release) missedEdits {
	last := s.LastRelease(r.Stack)
	hasWithheld := last != nil && len(last.Withheld) > 0
	if !hasWithheld || slices.ContainsFunc(r.Steps, func(step object.ReleaseStep) bool { return step.Changes() }) {
		return missedEdits{}
	}
	return a.findMissedEdits(ctx, s, r)
}

// tryMerge returns what a version would still change in a volume. It is nil if the volume has all of it, or after an error.
func (a *API) tryMerge(ctx context.Context, volume, version string) *filetree.Change {
	var state filetree.State
	_ = a.post(ctx, api.VolumeComparePath+"?volume="+url.QueryEscape(volume), filetree.Question{Version: version, Merge: true}, &state) // state stays empty
	return state.Change
}
