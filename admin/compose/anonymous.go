package compose

import (
	"fmt"
	slash "path"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"golang.org/x/sync/errgroup"

	"skep/store/labelspec"
	"skep/store/object"
)

// An anonymous volume is a mount without a source, or a path that the image declares with VOLUME. Compose hands it
// on to the container that replaces the present one, whereas a swarm gives each task a new, empty one. A database
// that relies on such a volume would lose its data at each update. This file therefore gives these volumes names,
// which depend only on the service, the path and the replica's slot.

const (
	// perSlot ends a volume's name, so that each replica gets its own volume.
	perSlot = ".{{.Task.Slot}}"
	// maxLookups limits how many images are looked into at a time.
	maxLookups = 8
)

// anonymous names the anonymous volumes of a project.
type anonymous struct {
	*report
	stack  deployedStack
	config *types.Config
	// notes say which names the volumes got, and news are those of them that are new.
	notes, news []string
}

// declared is the result of looking up the VOLUME paths of an image. known is false if the lookup failed or was
// skipped.
type declared struct {
	paths []string
	known bool
}

// nameAll looks up the images of all services, and then names their anonymous volumes.
func (r *anonymous) nameAll() {
	services := r.config.Services
	images := map[string]*declared{}
	var lookups errgroup.Group
	lookups.SetLimit(maxLookups)
	for _, s := range services {
		if images[s.Image] != nil {
			continue
		}
		d := &declared{}
		images[s.Image] = d
		if r.stack.swarm.ImageVolumes != nil {
			lookups.Go(func() error {
				var err error
				d.paths, err = r.stack.swarm.ImageVolumes(s.Image)
				d.known = err == nil
				return nil
			})
		}
	}
	_ = lookups.Wait() // the swarm looks again at an image that is unknown here
	for i := range services {
		// A job is meant to start with empty volumes on each run.
		if s := &services[i]; !isJob(s) {
			for _, target := range r.anonymousTargets(s, images[s.Image]) {
				r.nameVolume(s, target)
			}
		}
	}
}

// anonymousTargets returns the paths at which a service's container would get an anonymous volume.
func (r *anonymous) anonymousTargets(s *types.ServiceConfig, image *declared) (targets []string) {
	deployed, exists := r.stack.task(s)
	paths := image.paths
	switch {
	case image.known:
	case exists: // the image's volumes are unknown, so the service keeps those that were named before
		for _, m := range deployed.ContainerSpec.Mounts {
			if strings.HasPrefix(m.Source, r.anonymousName(s, m.Target)) {
				paths = append(paths, m.Target)
			}
		}
	}
	var options container.HostConfig
	_ = labelspec.Apply(s.Labels, &container.Config{}, &options) // the swarm refuses a wrong label
	for _, v := range s.Volumes {
		if v.Type == "volume" && v.Source == "" && !v.ReadOnly {
			targets = append(targets, slash.Clean(v.Target))
		}
	}
	for _, p := range paths {
		_, inMemory := options.Tmpfs[slash.Clean(p)]
		if slash.IsAbs(p) && !strings.Contains(p, "{{") && !inMemory && mountAt(s, slash.Clean(p)) < 0 {
			targets = append(targets, slash.Clean(p))
		}
	}
	return unique(targets)
}

// mountAt returns the index of the service's mount at target, or -1.
func mountAt(s *types.ServiceConfig, target string) int {
	return slices.IndexFunc(s.Volumes, func(v types.ServiceVolumeConfig) bool { return slash.Clean(v.Target) == target })
}

// nameVolume names the anonymous volume at a path. It stays anonymous if a pre-deploy command would write to it too, or
// if the service's only task has it already.
func (r *anonymous) nameVolume(s *types.ServiceConfig, target string) {
	at := keyPath{"services", s.Name}
	name := r.anonymousName(s, target)
	deployedMount, alreadyNamed := r.runningMount(s, target)
	first := name + ".1" // the volume of the first replica
	// A volume of that name may be left from an earlier deployment, as a swarm volume or as a local one.
	ofSwarm, local := false, false
	if !alreadyNamed && r.stack.swarm.HasVolume != nil {
		ofSwarm, local = r.stack.swarm.HasVolume(first)
	}
	_, exists := r.stack.task(s)
	overlaps := s.Deploy.Labels[labelspec.PreDeploy] != ""
	wasAnonymous := exists && (deployedMount == nil || deployedMount.Source == "")
	switch {
	case overlaps && alreadyNamed:
		r.fail(at, "its data at %s is in volume %s, to which two containers would write at once, because the service uses skep.pre-deploy: "+
			"define that volume as external and mount it there, or mount a tmpfs there if the data need not be kept", target, first)
		return
	case overlaps, wasAnonymous && HasOneTask(s) && !local:
		return // the swarm keeps the data, which a volume with a new name would hide
	}
	config := types.VolumeConfig{Name: name + perSlot}
	switch {
	case alreadyNamed: // its data stays under that name and driver
		config.Name = deployedMount.Source
		if o := deployedMount.VolumeOptions; o != nil && o.DriverConfig != nil {
			config.Driver = o.DriverConfig.Name
		}
	case strings.HasPrefix(s.Deploy.Mode, "global"): // it has no slots, and one local volume on each node
		config.Name = name
	case ofSwarm, HasOneTask(s) && !local:
		// A swarm volume holds its task on one node. Replicas get local volumes instead, so that
		// they can start elsewhere when their node is lost.
		config.Driver = object.VolumeDriver
	}
	if r.config.Volumes == nil {
		r.config.Volumes = map[string]types.VolumeConfig{}
	}
	r.config.Volumes[name] = config
	if mountAt(s, target) < 0 {
		s.Volumes = append(s.Volumes, types.ServiceVolumeConfig{Type: "volume", Target: target})
	}
	s.Volumes[mountAt(s, target)].Source = name
	r.notes = append(r.notes, fmt.Sprintf("%s: the anonymous volume at %s is kept as %s", s.Name, target, strings.Replace(config.Name, perSlot, ".1", 1)))
	if !alreadyNamed {
		r.news = append(r.news, r.notes[len(r.notes)-1])
	}
}

// runningMount returns the mount that the service has at a path in the swarm, or nil, and whether
// an earlier deployment has named its volume with [anonymous.nameVolume].
func (r *anonymous) runningMount(s *types.ServiceConfig, target string) (_ *mount.Mount, named bool) {
	if was, exists := r.stack.task(s); exists {
		for _, m := range was.ContainerSpec.Mounts {
			if slash.Clean(m.Target) == target {
				return &m, strings.TrimSuffix(m.Source, perSlot) == r.anonymousName(s, target)
			}
		}
	}
	return nil, false
}

func (r *anonymous) anonymousName(s *types.ServiceConfig, target string) string {
	return object.AnonymousPrefix(r.stack.name+"_"+s.Name, target)
}
