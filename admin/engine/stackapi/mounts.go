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

// A Compose file can mount a directory of the user's project, such as ./conf, which the swarm's nodes do not have. A
// deploy therefore decides what each mount becomes, for example a bind mount of a path on the nodes, or a volume into
// which each deploy uploads a new version of the files. This file has the manager's three parts in that:
//   - It merges those decisions into the stack's stored ones, which later deploys must keep (mergedMounts).
//   - It creates the volumes for a deploy from the dashboard (createVolumes).
//   - It finds out afterwards which uploaded changes did not reach their volumes, and records them in the release, the
//     stored record of the deploy (unappliedChanges).
//
// A change may not reach its volume because the tasks write there too, and a deploy must not destroy their data. The
// volume's home, the node with its data, reports three cases in a [filetree.Change]:
//   - Conflicts are files that both the deploy and a task have changed. One conflict blocks the whole version.
//   - LeftOut are changed files that were skipped, because their paths are ignored and count as the tasks' data.
//   - Spared are files that the new version no longer has, but that were not deleted because they may be data.
//
// The last two only cause warnings. A conflict makes the release incomplete, and is stored twice: as a message for the
// user in Release.Withheld, and as the volume's name in Release.Unarrived, from which a rollback learns that this
// version never ran.

// compareTimeout limits how long we wait for home nodes to compare the files in their volumes.
const compareTimeout = 10 * time.Second

// mergedMounts returns the mount decisions to store after a deploy. before has the stored ones, sent those from the
// client, and role is that of the user who deploys.
func mergedMounts(before, sent object.Decisions, role admin.Role) []object.MountDecision {
	// ReadAs says whether the file is a Compose project or a Swarm stack file. It is empty only if the client is older,
	// and sends no decisions at all.
	if sent.ReadAs == "" {
		return before.Mounts
	}
	if role >= admin.Admin {
		return sent.Mounts
	}
	// An admin's next deploy bind-mounts the host path that is stored here, so other roles must not be able to change
	// it. Their bind mounts are ignored, and the stored ones are kept.
	isBind := func(m object.MountDecision) bool { return m.As == object.MountBind }
	binds := slices.DeleteFunc(slices.Clone(before.Mounts), func(m object.MountDecision) bool { return !isBind(m) })
	return append(slices.DeleteFunc(slices.Clone(sent.Mounts), isBind), binds...)
}

// createVolumes creates the named volumes of a Compose file that become swarm volumes, and chooses their home nodes.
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
	for _, v := range wanted.Volumes { // after all exist, because services that share volumes must run on one node
		if err = a.Plans.Volumes.Place(ctx, v.Name, wanted.Services); err != nil {
			return err
		}
	}
	return nil
}

// unappliedChanges describes the changes to project directories that a release has uploaded, but that were not applied
// to their volumes.
type unappliedChanges struct {
	// volumes are those in which a task has changed the same files. withheld has a message for each.
	volumes, withheld []string
	// warnings name the ignored files that were left out, and the files that were not removed.
	warnings []string
}

// findUnappliedChanges queries the home node of each volume that holds a project directory of the release. The result
// is known only after the tasks have started, because that is when the changes are applied. A home node that is down or
// returns an error is skipped.
func (a *API) findUnappliedChanges(ctx context.Context, s *store.Snapshot, r *object.Release) (unapplied unappliedChanges) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	// The query needs an admin's role. That is safe: it changes nothing, and the reply names only the release's own
	// files.
	ctx = admin.WithPrincipal(ctx, admin.Principal{Name: r.By, Transport: "release", Detail: r.ID, Role: admin.Admin})
	asked := map[string]bool{}
	for _, step := range r.Steps {
		hasContainer := step.Spec != nil && step.Spec.TaskTemplate.ContainerSpec != nil
		// A step is the release's plan for one service. A bystander is a service that does not count for the release's
		// outcome, usually because it is unchanged.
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
			// Messages name the path from the Compose file if the volume has it in a label.
			folder := cmp.Or(v.Labels[labelspec.Folder], v.Labels[labelspec.File], name)
			change := cmp.Or(a.pendingChange(ctx, name, version), &filetree.Change{})
			if len(change.Spared) > 0 && len(change.Conflicts) == 0 {
				unapplied.warnings = append(unapplied.warnings, filetree.SparedWarning(folder, change.Spared))
			}
			switch {
			case len(change.Conflicts) > 0:
				unapplied.volumes = append(unapplied.volumes, name)
				text := filetree.Withheld(folder, change.Conflicts)
				if r.IsRollback() { // for a deploy, the client prints this advice itself
					text += ". " + filetree.ConflictAdvice
				}
				unapplied.withheld = append(unapplied.withheld, text)
			case len(change.LeftOut) > 0:
				unapplied.warnings = append(unapplied.warnings, filetree.StaleWarning(folder, change.LeftOut))
			}
		}
	}
	return unapplied
}

// addTo records the unapplied changes in a release.
func (m unappliedChanges) addTo(r *object.Release) {
	add := func(list *[]string, texts []string) {
		for _, text := range slices.Sorted(slices.Values(texts)) {
			if !slices.Contains(*list, text) {
				*list = append(*list, text)
			}
		}
	}
	add(&r.Warnings, m.warnings)
	add(&r.Withheld, m.withheld)
	add(&r.Unarrived, m.volumes)
}

// stillWithheld checks whether the changes that the last release could not apply are still unapplied. It is for a
// deploy that changes no service: the leader does not run that one, so nothing else would report them, and the client
// may not be allowed to query the nodes.
func (a *API) stillWithheld(ctx context.Context, s *store.Snapshot, r *object.Release) unappliedChanges {
	last := s.LastRelease(r.Stack)
	hasWithheld := last != nil && len(last.Withheld) > 0
	if !hasWithheld || slices.ContainsFunc(r.Steps, func(step object.ReleaseStep) bool { return step.Changes() }) {
		return unappliedChanges{}
	}
	return a.findUnappliedChanges(ctx, s, r)
}

// pendingChange returns what applying a version would still change in a volume, without applying it. It returns nil if
// the volume has all of the version, or after an error.
func (a *API) pendingChange(ctx context.Context, volume, version string) *filetree.Change {
	var state filetree.State
	_ = a.post(ctx, api.VolumeComparePath+"?volume="+url.QueryEscape(volume), filetree.Question{Version: version, Merge: true}, &state) // state stays empty
	return state.Change
}
