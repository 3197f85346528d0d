package compose

import (
	"crypto/sha256"
	"fmt"
	slash "path"
	"regexp"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/convert"
	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"golang.org/x/sync/errgroup"

	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/warning"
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
	err   error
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
				d.paths, d.err = r.stack.swarm.ImageVolumes(s.Image)
				d.known = d.err == nil
				return nil
			})
		}
	}
	_ = lookups.Wait() // each has noted its error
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
	case image.err != nil:
		r.warn(keyPath{"services", s.Name, "image"}, warning.ImageNotInspected, "cannot inspect the image, so if it declares volumes, their data is lost whenever the task is replaced: %v", image.err)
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

// nameVolume names the anonymous volume at a path. The volume stays anonymous if two containers would write to it
// during an update, or if the change alone would replace a task that has data in it.
func (r *anonymous) nameVolume(s *types.ServiceConfig, target string) {
	at := keyPath{"services", s.Name}
	name := r.anonymousName(s, target)
	const emptied = "%s is an anonymous volume, which is emptied whenever the task is replaced"
	deployedMount, alreadyNamed := r.runningMount(s, target)
	first := name + ".1" // the volume of the first replica
	// A volume of that name may be left from an earlier deployment, as a swarm volume or as a local one.
	ofSwarm, local := false, false
	if !alreadyNamed && r.stack.swarm.HasVolume != nil {
		ofSwarm, local = r.stack.swarm.HasVolume(first)
	}
	_, exists := r.stack.task(s)
	overlaps := r.overlaps(s)
	wasAnonymous := exists && (deployedMount == nil || deployedMount.Source == "")
	switch {
	case overlaps && alreadyNamed:
		r.fail(at, "its data at %s is in volume %s, to which two containers would write at once, because the service uses start-first or skep.pre-deploy: "+
			"define that volume as external and mount it there, or mount a tmpfs there if the data need not be kept", target, first)
		return
	case overlaps:
		r.warnOfItem(at, target, warning.AnonymousVolumeOverlaps, emptied+", because the new container starts while the old one still runs", target)
		return
	case ofSwarm || local: // a volume of that name exists already, and the service gets its data back
	case wasAnonymous && r.keepsTask(s, target, deployedMount): // naming the volume would replace the task, and lose its data
		r.warnOfItem(at, target, warning.AnonymousVolumeKept, emptied+". To keep its data, mount a named volume there, and copy the files to it", target)
		return
	case wasAnonymous:
		r.warnOfItem(at, target, warning.AnonymousVolumeNamed, "the data that its current task has at %s is lost when that task is replaced, because the volume is kept only from this deploy on", target)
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

// overlaps is [Overlaps], except for a service that is updated stop-first whatever its file says,
// because it writes to a named volume that two of its tasks must not share.
func (r *anonymous) overlaps(s *types.ServiceConfig) bool {
	isExclusive := func(v types.ServiceVolumeConfig) bool {
		config, isNamed := r.config.Volumes[v.Source]
		isPlain := (config.Driver == "" || config.Driver == "local") && len(config.DriverOpts) == 0 && !config.External.External
		isOfSwarm := isPlain || config.Driver == object.VolumeDriver && config.DriverOpts["shared"] != "true"
		isAnonymous := strings.HasPrefix(v.Source, r.anonymousName(s, v.Target))
		return isNamed && isOfSwarm && !v.ReadOnly && !isAnonymous
	}
	stopsFirst := HasOneTask(s) && s.Deploy.Labels[labelspec.PreDeploy] == "" && slices.ContainsFunc(s.Volumes, isExclusive)
	return Overlaps(s) && !stopsFirst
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

// keepsTask reports whether a deployed service has an anonymous volume at a path, and has the same image and the
// same mount there in the file. This deployment may then leave its task running. had is its deployed mount, or nil.
func (r *anonymous) keepsTask(s *types.ServiceConfig, target string, had *mount.Mount) bool {
	spec, exists := r.stack.spec(s)
	inFile := mountAt(s, target) >= 0
	onlyFromImage := had == nil && !inFile
	anonymousInBoth := had != nil && had.Source == "" && inFile
	sameMount := onlyFromImage || anonymousInBoth
	return exists && sameMount && spec.Labels[convert.LabelImage] == s.Image
}

func (r *anonymous) anonymousName(s *types.ServiceConfig, target string) string {
	return VolumeName(r.stack.name+"_"+s.Name+"_anon", "."+slash.Clean(target))
}

var (
	plainKey = regexp.MustCompile(`^\.(/[\w-]+)*$`)
	notPlain = regexp.MustCompile(`[^\w-]+`)
)

// VolumeName returns the name of the volume that stands for a path: prefix.data.db for ./data/db. If that form would
// be ambiguous or too long, the name also has a hash of the path, so that different paths get different names.
func VolumeName(prefix, key string) string {
	const longest = 100
	words := strings.TrimRight("."+strings.Trim(notPlain.ReplaceAllString(key, "."), "."), ".")
	if plainKey.MatchString(key) && len(words) <= longest {
		return prefix + words
	}
	return fmt.Sprintf("%s-%.4x%s", prefix, sha256.Sum256([]byte(key)), words[:min(len(words), longest)])
}
