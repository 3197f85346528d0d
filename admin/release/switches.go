package release

import (
	"fmt"
	"slices"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// The usual way to upgrade a database is to load a dump into a new volume. The old volume stays as it was on that day.
// A rollback that mounts it again would run the database on old data, and everything would look healthy. This file
// finds such switches, so that the user has to confirm them.

// dataMount is a mount in which a service keeps data.
type dataMount struct {
	service string
	mount.Mount
}

// VolumeSwitch says that a service would get the volume or host directory To in place of From.
type VolumeSwitch struct {
	Service  string
	From, To mount.Mount
}

func (s VolumeSwitch) String() string {
	return fmt.Sprintf("service %s would switch from %s to %s", s.Service, s.From.Source, s.To.Source)
}

// VolumeSwitches returns each place where a planned rollback would replace the data that a service uses with other data.
func VolumeSwitches(r *object.Release, now State) (switches []VolumeSwitch) {
	var present, wanted []dataMount
	for _, step := range r.Steps {
		live := now.Service(step.Name)
		if live != nil {
			present = append(present, dataMountsOf(&live.Spec)...)
		}
		switch {
		case step.Spec != nil:
			wanted = append(wanted, dataMountsOf(step.Spec)...)
		case step.Action == object.StepLeave && live != nil:
			wanted = append(wanted, dataMountsOf(&live.Spec)...)
		}
	}
	for _, from := range present {
		for _, to := range wanted {
			// The path may have changed with the version, or the service may have been renamed.
			isRenamed := r.Step(from.service).Action == object.StepRemove && r.Step(to.service).Action == object.StepCreate
			takesItsPlace := from.service == to.service || isRenamed && from.Target == to.Target
			isCopyUnfinished := now.Unfilled[from.Source] // the earlier source then still has the newest data
			// pg_upgrade needs both volumes, so the old one may still be mounted, at another path.
			isMountedAgain := !hasSource(present, to) || from.Target == to.Target
			isOtherData := from.Source != to.Source && !hasSource(wanted, from) && isMountedAgain
			if takesItsPlace && isOtherData && !isCopyUnfinished {
				switches = append(switches, VolumeSwitch{Service: to.service, From: from.Mount, To: to.Mount})
			}
		}
	}
	return switches
}

func dataMountsOf(spec *swarm.ServiceSpec) (all []dataMount) {
	for _, m := range object.MountsOf(&spec.TaskTemplate) {
		if holdsData(m) && m.Source != "" {
			all = append(all, dataMount{service: spec.Name, Mount: m})
		}
	}
	return all
}

// hasSource reports whether the service of m mounts its source in all, at any path.
func hasSource(all []dataMount, m dataMount) bool {
	return slices.ContainsFunc(all, func(other dataMount) bool { return other.service == m.service && other.Source == m.Source })
}
