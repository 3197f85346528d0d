package volumes

// An anonymous volume is a mount without a source, or a path that the image declares with VOLUME. Docker gives each task
// a new one, so a database that relies on it is empty after its first crash. For a service with one task, the API
// creates a swarm volume in its place. The spec stays as it was sent: the record's label [labelspec.Anonymous] names the
// service and the path, and [AnonymousMounts] derives the mount from it.

import (
	"iter"
	"maps"
	"path"
	"slices"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// Anonymous yields the records that keep the anonymous volumes of a service, by their paths in the container.
func Anonymous(s *store.Snapshot, service string) iter.Seq2[string, *object.Volume] {
	return func(yield func(string, *object.Volume) bool) {
		for v := range s.Volumes.WithNamePrefix(service + "_anon") {
			of, target := labelspec.AnonymousOf(v.Labels)
			// Anybody can label a volume, so the name has to agree.
			isOwn := of == service && v.Name == object.AnonymousName(service, target)
			if isOwn && !v.Removing && !yield(target, v) {
				return
			}
		}
	}
}

// AnonymousMounts returns the mounts that the tasks of a service get in addition to those of their spec, or in place of
// those without a source.
func AnonymousMounts(s *store.Snapshot, service string, spec *swarm.TaskSpec) (added []mount.Mount) {
	if s.Volumes.Len() == 0 {
		return nil
	}
	given := object.MountsOf(spec)
	for target, v := range Anonymous(s, service) {
		m := mount.Mount{Type: mount.TypeVolume, Target: target}
		if i := slices.IndexFunc(given, func(g mount.Mount) bool { return path.Clean(g.Target) == target }); i >= 0 {
			m = given[i]
		}
		if object.IsAnonymous(m) {
			m.Source = v.Name
			added = append(added, m)
		}
	}
	return added
}

// AllMounts returns the mounts of a spec with its [AnonymousMounts].
func AllMounts(s *store.Snapshot, service string, spec *swarm.TaskSpec) []mount.Mount {
	added := AnonymousMounts(s, service, spec)
	if len(added) == 0 {
		return object.MountsOf(spec)
	}
	isReplaced := func(m mount.Mount) bool {
		return slices.ContainsFunc(added, func(a mount.Mount) bool { return a.Target == m.Target })
	}
	return append(slices.DeleteFunc(slices.Clone(object.MountsOf(spec)), isReplaced), added...)
}

// KeepsAnonymous reports whether a service gets the same anonymous volume at a path in each task.
func KeepsAnonymous(spec *swarm.ServiceSpec, target string) bool {
	return object.HasOneTask(spec) && !object.IsGivenUp(spec.Name, spec.Labels[labelspec.Anywhere], target)
}

// NewAnonymous returns a new record for the anonymous volume of a service at a path.
func NewAnonymous(spec *swarm.ServiceSpec, target string) (*object.Volume, error) {
	labels := map[string]string{}
	if stack := spec.Labels[StackLabel]; stack != "" {
		labels[StackLabel] = stack
	}
	e, err := Create(object.AnonymousName(spec.Name, target), labels)
	return AsAnonymousOf(e.New, spec.Name, target), err
}

// IsAnonymousOf reports whether v has the label of a service's anonymous volume at a path.
func IsAnonymousOf(v *object.Volume, service, target string) bool {
	return v.Labels[labelspec.Anonymous] == service+":"+target
}

// AsAnonymousOf returns a copy of v that keeps a service's anonymous volume at a path.
func AsAnonymousOf(v *object.Volume, service, target string) *object.Volume {
	v = AsNamed(v)
	v.Labels[labelspec.Anonymous] = service + ":" + target
	return v
}

// AsNamed returns a copy of v that services get only by its name.
func AsNamed(v *object.Volume) *object.Volume {
	v = object.Copy(v)
	v.Labels = maps.Collect(maps.All(v.Labels))
	delete(v.Labels, labelspec.Anonymous)
	return v
}
