package release

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/warning"
)

// A rollback restores the specs of an earlier release (a stored deploy), and never data. The mounts in those specs may
// therefore point to data that is out of date, or have fewer backups than the data has now. This file adjusts them, and
// tells the user which files the rollback cannot restore.

// withCurrentData adjusts the mounts of an earlier spec for a rollback. "Live" is the service as it runs now.
//
// If a later deploy has copied a bind-mounted directory into a volume, the service keeps the volume. For any other
// writable mount that the rollback replaces or drops, the user gets a warning.
func (p *planner) withCurrentData(spec swarm.ServiceSpec) swarm.ServiceSpec {
	live := p.now.Service(spec.Name)
	runsContainers := live != nil && live.Spec.TaskTemplate.ContainerSpec != nil
	if !runsContainers || spec.TaskTemplate.ContainerSpec == nil {
		return spec
	}
	p.noteUnrestorableFiles(&spec, &live.Spec)
	mounts := spec.TaskTemplate.ContainerSpec.Mounts
	for _, present := range live.Spec.TaskTemplate.ContainerSpec.Mounts {
		if !object.CanHoldData(present) || present.Source == "" {
			continue
		}
		i := slices.IndexFunc(mounts, func(m mount.Mount) bool { return m.Target == present.Target })
		sameSource := i >= 0 && mounts[i].Source == present.Source
		folderBecameVolume := i >= 0 && mounts[i].Type == mount.TypeBind && present.Type == mount.TypeVolume
		switch {
		case sameSource && protectsMore(present, mounts[i]):
			p.Notes = append(p.Notes, "volume "+present.Source+" keeps its backups and copies")
			mounts[i].VolumeOptions = cmp.Or(mounts[i].VolumeOptions, &mount.VolumeOptions{})
			mounts[i].VolumeOptions.DriverConfig = present.VolumeOptions.DriverConfig
		case sameSource:
			// Both specs mount the same data.
		case folderBecameVolume && p.now.Unfilled[present.Source]:
			// The copy into the volume has not finished, so the directory still has the newest data. Return to it.
		case folderBecameVolume:
			// The service has used the volume since the copy, so the directory is out of date. Keep the volume.
			p.Notes = append(p.Notes, spec.Name+" keeps volume "+present.Source+" at "+present.Target+", which replaced "+mounts[i].Source)
			mounts[i] = present
			dropExclusions(&spec, &live.Spec)
		case holdsData(present):
			p.warn(warning.MountDropped, spec.Name+" "+present.Target, "service %s no longer mounts %s at %s: the data that it wrote there is kept, but the service no longer sees it", spec.Name, present.Source, present.Target)
		}
	}
	return spec
}

// noteUnrestorableFiles adds an entry to Withheld, the release's list of changes that it does not deploy, for mounted
// files that a rollback cannot restore. Each deploy uploads a project directory as a version (plan_folders.go), and the
// files cannot be restored if the earlier spec refers to none. A directory that no deploy has changed since, such as
// that of a database, gets no entry.
func (p *planner) noteUnrestorableFiles(earlier, live *swarm.ServiceSpec) {
	if object.IsJob(live.Mode) {
		return
	}
	before, current := earlier.TaskTemplate.ContainerSpec, live.TaskTemplate.ContainerSpec
	// A deploy changes this label when it finds new code in a bind mount, or changes the volume that replaced one.
	hasNewCode := current.Labels[labelspec.JobInputs] != "" && current.Labels[labelspec.JobInputs] != before.Labels[labelspec.JobInputs]
	for _, present := range current.Mounts {
		i := slices.IndexFunc(before.Mounts, func(m mount.Mount) bool { return m.Target == present.Target })
		if i < 0 || p.now.Unfilled[present.Source] {
			continue
		}
		wasBind := before.Mounts[i].Type == mount.TypeBind
		isSame := before.Mounts[i].Source == present.Source
		isCopy := wasBind && present.Type == mount.TypeVolume
		version := versionsOf(live)[present.Source]
		hasFirstVersion := version != "" && versionsOf(earlier)[present.Source] == ""
		// The volume that replaced a bind mount has got newer files since it was copied from the node.
		isChangedCopy := isCopy && (hasNewCode || version != "" && version != p.now.copiedVersion(live.Name, present.Source))
		var text string
		switch {
		case isChangedCopy, isSame && hasFirstVersion:
			text = "volume " + present.Source + ". To run the older code, check it out and deploy it"
		case wasBind && isSame && hasNewCode:
			text = "its bind mounts. To run the older code, check it out on the node and deploy it"
		default:
			continue
		}
		text = "service " + live.Name + " keeps the newer files in " + text
		if !slices.Contains(p.Release.Withheld, text) {
			p.Release.Withheld = append(p.Release.Withheld, text)
		}
	}
}

// copiedVersion returns the version of a project directory that its volume had in the first release in which a service
// mounted it, or "".
func (s State) copiedVersion(service, volume string) string {
	isVolume := func(m mount.Mount) bool { return m.Source == volume }
	for _, r := range s.History {
		if spec := specIn(r, service); spec != nil && slices.ContainsFunc(object.MountsOf(&spec.TaskTemplate), isVolume) {
			return versionsOf(spec)[volume]
		}
	}
	return ""
}

// protectsMore reports whether the present mount gives its volume backups that the earlier one does not, or else more
// copies. A rollback keeps these options, because they belong to the data, which it does not change.
func protectsMore(present, earlier mount.Mount) bool {
	protection := func(m mount.Mount) (hasBackups bool, copies int) {
		driver := cmp.Or(cmp.Or(m.VolumeOptions, &mount.VolumeOptions{}).DriverConfig, &mount.Driver{})
		copies, _ = strconv.Atoi(driver.Options["copies"]) // without the option there is one
		return driver.Options["backup"] != "", max(copies, 1)
	}
	hasBackups, copies := protection(present)
	hadBackups, formerCopies := protection(earlier)
	if hasBackups != hadBackups {
		return hasBackups
	}
	return copies > formerCopies
}

// dropExclusions removes from spec the constraints "node.id!=" that the live service no longer has. They kept the
// service off the nodes that did not have its bind-mounted directory, but the volume that replaced it may have moved to
// one of those nodes since.
func dropExclusions(spec, live *swarm.ServiceSpec) {
	excludes := func(constraint string) bool { return strings.HasPrefix(constraint, "node.id!=") }
	present := normalized(*live).TaskTemplate.Placement.Constraints
	if p := spec.TaskTemplate.Placement; p != nil {
		p.Constraints = slices.DeleteFunc(p.Constraints, func(c string) bool { return excludes(c) && !slices.Contains(present, c) })
	}
}
