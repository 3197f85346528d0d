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
)

// withPresentData adjusts the spec of an earlier release for a rollback. A rollback restores specs and never data, so
// the mounts of the earlier spec may point to data that is out of date.
//
// That happens if a later deploy has copied a bind-mounted folder into a volume. The service then keeps the volume.
// For any other writable mount that the rollback replaces or drops, the user gets a warning.
func (p *planner) withPresentData(spec swarm.ServiceSpec) swarm.ServiceSpec {
	live := p.now.Service(spec.Name)
	runsContainers := live != nil && live.Spec.TaskTemplate.ContainerSpec != nil
	if !runsContainers || spec.TaskTemplate.ContainerSpec == nil {
		return spec
	}
	p.withholdEarlierFiles(&spec, &live.Spec)
	mounts := spec.TaskTemplate.ContainerSpec.Mounts
	for _, present := range live.Spec.TaskTemplate.ContainerSpec.Mounts {
		if present.Type == mount.TypeTmpfs || present.Source == "" {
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
			// The copy into the volume has not finished, so the folder still has the newest data. Return to it.
		case folderBecameVolume:
			// The service has used the volume since the copy, so the folder is out of date. Keep the volume.
			p.Notes = append(p.Notes, spec.Name+" keeps volume "+present.Source+" at "+present.Target+", which replaced "+mounts[i].Source)
			mounts[i] = present
			dropExclusions(&spec, &live.Spec)
		case holdsData(present):
			p.warn("service %s no longer mounts %s at %s: the data that it wrote there is kept, but the service no longer sees it", spec.Name, present.Source, present.Target)
		}
	}
	return spec
}

// withholdEarlierFiles notes the code that a rollback cannot restore, because the earlier spec carries no version of it.
// A folder that no deploy has edited since, such as that of a database, has no such code.
func (p *planner) withholdEarlierFiles(earlier, live *swarm.ServiceSpec) {
	if object.IsJob(live.Mode) {
		return
	}
	was, is := earlier.TaskTemplate.ContainerSpec, live.TaskTemplate.ContainerSpec
	// A deploy changes this label when it finds new code in a bind mount, or edits the copy of one.
	hasNewCode := is.Labels[labelspec.JobInputs] != "" && is.Labels[labelspec.JobInputs] != was.Labels[labelspec.JobInputs]
	for _, present := range is.Mounts {
		i := slices.IndexFunc(was.Mounts, func(m mount.Mount) bool { return m.Target == present.Target })
		if i < 0 || p.now.Unfilled[present.Source] {
			continue
		}
		wasBind, isSame := was.Mounts[i].Type == mount.TypeBind, was.Mounts[i].Source == present.Source
		isCopy := wasBind && present.Type == mount.TypeVolume
		version := versionsOf(live)[present.Source]
		hasFirstVersion := version != "" && versionsOf(earlier)[present.Source] == ""
		var text string
		switch {
		case isCopy && hasNewCode, isCopy && version != "" && version != p.now.copiedVersion(live.Name, present.Source), isSame && hasFirstVersion:
			text = "volume " + present.Source + ". To run the older code, check it out and deploy it"
		case wasBind && isSame && hasNewCode:
			text = "its bind mounts. To run the older code, check it out on the node and deploy it"
		default:
			continue
		}
		if text = "service " + live.Name + " keeps the newer files in " + text; !slices.Contains(p.Release.Withheld, text) {
			p.Release.Withheld = append(p.Release.Withheld, text)
		}
	}
}

// copiedVersion returns the version of a folder in the first release in which a service mounts its volume, or "".
func (s State) copiedVersion(service, volume string) string {
	isVolume := func(m mount.Mount) bool { return m.Source == volume }
	for _, r := range s.History {
		if spec := specIn(r, service); spec != nil && slices.ContainsFunc(object.MountsOf(&spec.TaskTemplate), isVolume) {
			return versionsOf(spec)[volume]
		}
	}
	return ""
}

// protectsMore reports whether a mount gives its volume backups that an earlier one does not, or else more copies.
// They belong to the data, which a rollback leaves as it is.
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
// service off the nodes that lacked its folder, but the volume may have moved to one of those nodes since.
func dropExclusions(spec, live *swarm.ServiceSpec) {
	excludes := func(constraint string) bool { return strings.HasPrefix(constraint, "node.id!=") }
	present := normal(*live).TaskTemplate.Placement.Constraints
	if p := spec.TaskTemplate.Placement; p != nil {
		p.Constraints = slices.DeleteFunc(p.Constraints, func(c string) bool { return excludes(c) && !slices.Contains(present, c) })
	}
}
