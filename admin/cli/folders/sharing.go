package folders

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/cli/cli/compose/types"
	mounttypes "github.com/moby/moby/api/types/mount"

	"skep/admin/compose"
	"skep/store/labelspec"
)

// The swarm protects a volume from a second writer, unless the volume has the option shared. In a Compose project,
// however, several services may mount one folder on purpose. This file tells the swarm which services those are:
// each writer gets a label that lists its "partners", the services that may write to the volume at the same time.
// Managers below [versionsLevel] do not know that label, and get the option shared instead.

// sharing is a volume of the swarm, with the services that mount it writable in the file.
type sharing struct {
	volume  string
	writers []*types.ServiceConfig
	// byAnybody is set if the file itself says that the volume is shared.
	byAnybody bool
}

// sharer groups the methods of a plan that declare which services share a volume.
type sharer struct{ *Plan }

// sharings returns the volumes whose writers the file determines. It leaves out those for which a user has set the
// option shared with skep volume update, or has turned it off under x-skep.
func (p sharer) sharings() (list []sharing) {
	for _, v := range p.volumes {
		option, hasOption := p.Folders[v.source].Options["shared"]
		shared, _ := strconv.ParseBool(option) // the swarm refuses another word
		if !v.local && (shared || !hasOption) && !p.swarm.records[v.name].sharedByUser() {
			list = append(list, sharing{volume: v.name, writers: p.writersOf(v), byAnybody: shared})
		}
	}
	for _, v := range p.named {
		record := p.swarm.records[v.name]
		writers := v.writers()
		listed := slices.ContainsFunc(writers, func(s *types.ServiceConfig) bool { return p.listsPartners(s, v.name) })
		// A volume that was adopted or restored was not made by the stack. If it has the option shared, a
		// user has set that, and the stack leaves it alone.
		handedOver := p.Specification && !v.config.External.External && record.options["shared"] == ""
		stackDecides := !v.exists || record.ofStack || listed || handedOver
		if v.ofSwarm && !record.sharedByUser() && stackDecides {
			list = append(list, sharing{volume: v.name, writers: writers})
		}
	}
	return list
}

func (p sharer) writersOf(v *volume) (list []*types.ServiceConfig) {
	for _, m := range p.mounts {
		if p.uses(m, v) && !m.readOnly && m.kind == asVolume && !slices.Contains(list, m.service) {
			list = append(list, m.service)
		}
	}
	return list
}

func (v *named) writers() []*types.ServiceConfig {
	return slices.DeleteFunc(slices.Clone(v.users), func(s *types.ServiceConfig) bool {
		return !slices.ContainsFunc(s.Volumes, func(m types.ServiceVolumeConfig) bool { return m.Type == "volume" && m.Source == v.key && !m.ReadOnly })
	})
}

// writesBesideItself reports whether a service runs several containers at a time: replicas, or a pre-deploy command
// beside its task. It is then its own partner.
func writesBesideItself(s *types.ServiceConfig) bool {
	return !compose.HasOneTask(s) || s.Deploy.Labels[labelspec.PreDeploy] != ""
}

// listsPartners reports whether the deployed service's label lists partners for a volume.
func (p sharer) listsPartners(s *types.ServiceConfig, volume string) bool {
	all, _ := labelspec.Partners(p.swarm.services[p.Name+"_"+s.Name].Labels) // the swarm has checked it
	_, listed := all[volume]
	return listed
}

// mountSaysShared reports whether the mounts of a folder's volume get the option shared although the user has not
// asked for it. Managers below [versionsLevel] need it to allow several writers. With later managers, a service that
// already has the option keeps it, because removing it would restart the service.
func (p sharer) mountSaysShared(v *volume) bool {
	if writers := p.writersOf(v); !p.swarm.managersShare {
		return len(writers) > 1 || slices.ContainsFunc(writers, func(s *types.ServiceConfig) bool { return writesBesideItself(s) || compose.Overlaps(s) })
	}
	return slices.ContainsFunc(p.servicesOf(v), func(s *types.ServiceConfig) bool { return p.runningOption(s, v.name, "shared") == "true" })
}

// runningOption returns an option that the running service's mount gives a volume.
func (p *Plan) runningOption(s *types.ServiceConfig, volume, key string) string {
	mounts := p.swarm.container(p.Name, s.Name).Mounts
	i := slices.IndexFunc(mounts, func(m mounttypes.Mount) bool {
		return m.Source == volume && m.VolumeOptions != nil && m.VolumeOptions.DriverConfig != nil
	})
	if i < 0 {
		return ""
	}
	return mounts[i].VolumeOptions.DriverConfig.Options[key]
}

// addPartners gives a service the label that lists its partners for each volume that it writes to.
func (p sharer) addPartners(s *types.ServiceConfig, sharings []sharing) {
	all := map[string][]string{}
	for _, shared := range sharings {
		if !slices.Contains(shared.writers, s) {
			continue
		}
		if !shared.byAnybody && !p.swarm.managersShare {
			p.stopFirst(s, shared.volume)
		}
		// Adding the label to an existing job would run the job again. It can do without, because the
		// labels of the other writers name it.
		restingJob := strings.HasSuffix(s.Deploy.Mode, "-job") && p.runsWith(s.Name, shared.volume) && !p.listsPartners(s, shared.volume)
		if p.swarm.managersShare && !restingJob {
			all[shared.volume] = p.partners(s, shared)
		}
	}
	if len(all) > 0 {
		value, _ := json.Marshal(all) //nolint:errchkjson // texts cannot fail
		s.Deploy.Labels = orNew(s.Deploy.Labels)
		s.Deploy.Labels[labelspec.SharedWith] = string(value)
	}
}

// partners returns the full names of the services that may write to a volume while s does.
func (p sharer) partners(s *types.ServiceConfig, shared sharing) []string {
	if shared.byAnybody {
		return []string{labelspec.Anybody}
	}
	names := []string{}
	for _, other := range shared.writers {
		if other != s || writesBesideItself(s) {
			names = append(names, p.Name+"_"+other.Name)
		}
	}
	slices.Sort(names)
	return names
}

// stopFirst changes start-first to stop-first, so that an old and a new task never write to the volume
// together. Managers from [versionsLevel] on do that themselves.
func (p sharer) stopFirst(s *types.ServiceConfig, volume string) {
	changed := false
	for _, c := range []*types.UpdateConfig{s.Deploy.UpdateConfig, s.Deploy.RollbackConfig} {
		if c != nil && c.Order == "start-first" {
			c.Order = "stop-first"
			changed = true
		}
	}
	if changed {
		p.warn("%s is updated stop-first, because with start-first two of its tasks would write to volume %s", s.Name, volume)
	}
}
