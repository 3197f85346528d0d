package mounts

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/cli/cli/compose/types"

	"skep/admin/api"
	"skep/admin/compose"
	"skep/store/labelspec"
	"skep/store/object"
)

// The swarm protects a volume from a second writer, unless the volume has the option shared. In a Compose project,
// however, several services may mount one folder on purpose. This file tells the swarm which services those are:
// each writer gets a label that lists its "partners", the services that may write to the volume at the same time.

// sharing is a swarm volume, with the services that mount it writable in the file.
type sharing struct {
	volume  string
	writers []*types.ServiceConfig
	// byAnybody is set if the file itself says that the volume is shared.
	byAnybody bool
}

// sharings returns the volumes whose writers the file determines. It leaves out those for which a user has set the
// option shared with skep volume update, or has turned it off under x-skep.
func sharings(in Input, p Plan) (list []sharing) {
	for _, v := range p.Folders {
		option, hasOption := in.Project.Folders[v.Source].Options["shared"]
		shared, _ := strconv.ParseBool(option) // the swarm refuses another word
		allowsSharing := shared || !hasOption
		canBeShared := !v.Local && allowsSharing
		if canBeShared && !v.sharedByUser() {
			list = append(list, sharing{volume: v.Name, writers: v.writers(), byAnybody: shared})
		}
	}
	for _, v := range p.Named {
		writers := v.writers()
		listed := slices.ContainsFunc(writers, func(s *types.ServiceConfig) bool { return listsPartners(in.Swarm, s, v.Name) })
		// A volume that was adopted or restored was not made by the stack. If it has the option shared, a
		// user has set that, and the stack leaves it alone.
		handedOver := in.Project.Specification && !v.config.External.External && v.Options["shared"] == ""
		madeByStack := !v.Exists || v.Labels[api.StackLabel] == in.Swarm.Stack
		stackDecides := madeByStack || listed || handedOver
		canBeShared := v.As == object.MountVolume && !v.sharedByUser()
		if canBeShared && stackDecides {
			list = append(list, sharing{volume: v.Name, writers: writers})
		}
	}
	return list
}

func (v *Folder) writers() (list []*types.ServiceConfig) {
	for _, m := range v.Mounts {
		writes := !m.ReadOnly && m.As == object.MountVolume
		if writes && !slices.Contains(list, m.Service) {
			list = append(list, m.Service)
		}
	}
	return list
}

func (v *Named) writers() []*types.ServiceConfig {
	return slices.DeleteFunc(slices.Clone(v.users), func(s *types.ServiceConfig) bool {
		return !slices.ContainsFunc(s.Volumes, func(m types.ServiceVolumeConfig) bool { return v.isMountedBy(m) && !m.ReadOnly })
	})
}

// writesBesideItself reports whether a service runs several containers at a time: replicas, or a pre-deploy command
// beside its task. It is then its own partner.
func writesBesideItself(s *types.ServiceConfig) bool {
	return !compose.HasOneTask(s) || s.Deploy.Labels[labelspec.PreDeploy] != ""
}

// listsPartners reports whether the deployed service's label lists partners for a volume.
func listsPartners(swarm *Swarm, s *types.ServiceConfig, volume string) bool {
	all, _ := labelspec.Partners(swarm.Services[swarm.NameOf(s)].Labels) // the swarm has checked it
	_, listed := all[volume]
	return listed
}

// mountSaysShared reports whether the mounts of a folder's volume get the option shared although the user has not
// asked for it. A service that already has
// the option keeps it, because removing it would restart the service.
func (v *Folder) mountSaysShared(swarm *Swarm) bool {
	return slices.ContainsFunc(v.Services(), func(s *types.ServiceConfig) bool { return swarm.runningOption(s, v.Name, "shared") == "true" })
}

// addPartners gives a service the label that lists its partners for each volume that it writes to.
func addPartners(in Input, s *types.ServiceConfig, sharings []sharing) {
	all := map[string][]string{}
	for _, shared := range sharings {
		if !slices.Contains(shared.writers, s) {
			continue
		}
		// Adding the label to an existing job would run the job again. It can do without, because the
		// labels of the other writers name it.
		restingJob := strings.HasSuffix(s.Deploy.Mode, "-job") && in.Swarm.RunsWith(s, shared.volume) && !listsPartners(in.Swarm, s, shared.volume)
		if !restingJob {
			all[shared.volume] = shared.partners(in.Swarm, s)
		}
	}
	if len(all) > 0 {
		value, _ := json.Marshal(all) //nolint:errchkjson // texts cannot fail
		s.Deploy.Labels = orNew(s.Deploy.Labels)
		s.Deploy.Labels[labelspec.SharedWith] = string(value)
	}
}

// partners returns the full names of the services that may write to a volume while s does.
func (shared sharing) partners(swarm *Swarm, s *types.ServiceConfig) []string {
	if shared.byAnybody {
		return []string{labelspec.Anybody}
	}
	names := []string{}
	for _, other := range shared.writers {
		if other != s || writesBesideItself(s) {
			names = append(names, swarm.NameOf(other))
		}
	}
	slices.Sort(names)
	return names
}
