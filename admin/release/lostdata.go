package release

// A small edit of a Compose file, such as a renamed volume, can make a database start on an empty directory. This
// file compares the mounts of a stack before and after a deploy, and finds those whose data a service would no longer
// see. The command line and the dashboard both refuse such a deploy, unless the user allows it with --allow-empty.

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store/labelspec"
	"skep/store/object"
)

func mountsOf(spec *swarm.ServiceSpec) []mount.Mount { return object.MountsOf(&spec.TaskTemplate) }

// Succession pairs the services of a stack before a deploy with those after it, to compare their mounts. Only the
// names, labels and mounts of the specs are read.
type Succession struct {
	Stack string
	// Running has the stack's services by their names.
	Running map[string]swarm.ServiceSpec
	Wanted  []swarm.ServiceSpec
	// Volumes has the labels of the swarm volumes by their names.
	Volumes map[string]map[string]string
}

// FormerMounts returns the mounts that a wanted service has before the deploy. A new service may be a renamed
// one. For it, the result has the mounts of the running services that have the same image and are no longer
// in the file, but only at targets that the new service mounts, too, and their anonymous volumes.
func (s Succession) FormerMounts(spec *swarm.ServiceSpec) (mounts []mount.Mount) {
	if live, runs := s.Running[spec.Name]; runs {
		return append(s.hiddenAnonymous(&live, spec), mountsOf(&live)...)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Running)) {
		live := s.Running[name]
		isWanted := slices.ContainsFunc(s.Wanted, func(o swarm.ServiceSpec) bool { return o.Name == name })
		if isWanted || !s.hasSameImage(name, spec) {
			continue
		}
		for _, old := range mountsOf(&live) {
			if slices.ContainsFunc(mountsOf(spec), func(m mount.Mount) bool { return m.Target == old.Target }) {
				mounts = append(mounts, old)
			}
		}
		mounts = append(mounts, s.anonymousOf(&live)...)
	}
	return mounts
}

// anonymousOf returns the mounts of the swarm volumes that keep the anonymous volumes of a running service.
func (s Succession) anonymousOf(live *swarm.ServiceSpec) (mounts []mount.Mount) {
	for name, labels := range s.Volumes {
		if service, target := labelspec.AnonymousOf(labels); service == live.Name && object.PlaceAt(live, target) == (object.Place{}) {
			mounts = append(mounts, mount.Mount{Type: mount.TypeVolume, Source: name, Target: target})
		}
	}
	slices.SortFunc(mounts, func(a, b mount.Mount) int { return cmp.Compare(a.Target, b.Target) })
	return mounts
}

// hiddenAnonymous returns those of [Succession.anonymousOf] in whose place spec mounts something else.
func (s Succession) hiddenAnonymous(live, spec *swarm.ServiceSpec) []mount.Mount {
	return slices.DeleteFunc(s.anonymousOf(live), func(old mount.Mount) bool {
		return !slices.ContainsFunc(mountsOf(spec), func(m mount.Mount) bool {
			isKept := object.IsAnonymous(m) || strings.ReplaceAll(m.Source, "{{.Task.Slot}}", "1") == old.Source
			return path.Clean(m.Target) == old.Target && !isKept
		})
	})
}

// hasSameImage reports whether a running service and a wanted one use the same image repository. An image that is built
// without a name is called STACK-SERVICE, so its name changes when its service is renamed.
func (s Succession) hasSameImage(running string, spec *swarm.ServiceSpec) bool {
	oldImage := repository(s.Running[running].Labels[api.ImageLabel])
	newImage := repository(spec.Labels[api.ImageLabel])
	built := func(service string) string { return s.Stack + "-" + strings.TrimPrefix(service, s.Stack+"_") }
	bothBuilt := strings.EqualFold(oldImage, built(running)) && strings.EqualFold(newImage, built(spec.Name))
	return oldImage == newImage || bothBuilt
}

// repository returns the name of an image without tag and digest.
func repository(image string) string {
	name, _, _ := strings.Cut(image, "@")
	dir, last := path.Split(name)
	last, _, _ = strings.Cut(last, ":")
	return dir + last
}

// Loss is a mount whose data a service would no longer find at its target.
type Loss struct {
	// Service is the service's name without the stack's prefix. Target is the path in the container.
	Service, Target string
	ReadOnly        bool
	// Before and Now are the places mounted at Target before and after the deploy. Now is zero if there is none.
	Before, Now object.Place
	// MovedTo is set if the service still mounts the data, but at this other target.
	MovedTo string
	// IsAnonymous is set if the file does not name the volume with the data.
	IsAnonymous bool
}

// Losses returns the mounts, of all wanted services, whose data the deploy would take out of reach.
func (s Succession) Losses() (losses []Loss) {
	for i := range s.Wanted {
		spec := &s.Wanted[i]
		former := s.FormerMounts(spec)
		losses = slices.Concat(losses, lossesOf(s.Stack, former, spec), coveredIn(s.Stack, former, spec))
	}
	for i, l := range losses {
		losses[i].IsAnonymous = s.Volumes[l.Before.Volume][labelspec.Anonymous] != ""
	}
	return losses
}

// lossesOf compares the former mounts of one service with those of its new spec.
func lossesOf(stack string, former []mount.Mount, spec *swarm.ServiceSpec) (losses []Loss) {
	for _, old := range former {
		l := Loss{
			Service: strings.TrimPrefix(spec.Name, stack+"_"), Target: old.Target, ReadOnly: old.ReadOnly,
			Before: object.PlaceOf(old), Now: object.PlaceAt(spec, old.Target),
		}
		// A read-only mount is a loss only if it is a volume, and other data takes its place.
		onlyRead := old.ReadOnly && (l.Before.Volume == "" || l.Now == object.Place{})
		hadNoData := l.Before == object.Place{}
		losesNothing := hadNoData || l.Before == l.Now
		isAnywhere := labelspec.DataAnywhere(spec.Labels)
		isGivenUp := isAnywhere(cmp.Or(l.Before.Volume, l.Before.Path))
		if losesNothing || onlyRead || isGivenUp {
			continue
		}
		if i := slices.IndexFunc(mountsOf(spec), func(m mount.Mount) bool { return object.PlaceOf(m) == l.Before }); i >= 0 {
			l.MovedTo = mountsOf(spec)[i].Target
		}
		losses = append(losses, l)
	}
	return losses
}

// coveredIn returns the directories in the former mounts of one service that new mounts of spec would hide.
func coveredIn(stack string, former []mount.Mount, spec *swarm.ServiceSpec) (losses []Loss) {
	isAnywhere := labelspec.DataAnywhere(spec.Labels)
	for _, m := range mountsOf(spec) {
		target := path.Clean(m.Target)
		if outer, covers := object.Covered(former, m); covers && !isAnywhere(outer.Source) && !isAnywhere(target) {
			losses = append(losses, Loss{Service: strings.TrimPrefix(spec.Name, stack+"_"), Target: target, Before: object.PlaceBelow(outer, target), Now: object.PlaceOf(m)})
		}
	}
	return losses
}

func (l Loss) String() string {
	instead := fmt.Sprintf("would get %s there", l.Now)
	switch {
	case l.MovedTo != "":
		instead = "would have it at " + l.MovedTo
	case l.Now == object.Place{}:
		instead = "would no longer mount it"
	}
	if l.IsAnonymous {
		instead += " (to keep it, " + object.MountByName + ")"
	}
	return fmt.Sprintf("%s has its data at %s in %s, and %s", l.Service, l.Target, l.Before, instead)
}

// RefuseLosses returns the error for a deploy with the described losses. override tells the user how to allow the
// deploy anyway, such as "add --allow-empty".
func RefuseLosses(losses []string, override string) error {
	return fmt.Errorf("nothing is deployed, because a service would start without its data: %s. Mount it as before, or %s, which leaves the data where it is",
		strings.Join(losses, "; "), override)
}
