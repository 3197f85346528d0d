package startorder

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// Draft is the swarm as it would be after the earlier steps of a deploy.
type Draft struct {
	State *store.Snapshot
	// Services replace those of their names. Nil means that the service is removed.
	Services map[string]*object.Service
}

// Check refuses a spec because of its labels, a circle, or a volume that the pre-deploy task cannot
// have. old is nil for a new service. For deploys see [Changed].
func (d Draft) Check(old *object.Service, spec *swarm.ServiceSpec, deploys bool) error {
	if dormant(old, spec, deploys) {
		return nil
	}
	o, err := parse(spec)
	if o == nil {
		return err
	}
	svc := &object.Service{Service: swarm.Service{Spec: *spec}, Order: o}
	if names := d.circle(svc, svc, map[string]bool{}); names != nil {
		return invalid(labelspec.After, "these services would wait for each other: %s. Remove one of the dependencies first", strings.Join(names, " -> "))
	}
	if why := volumeObstacle(d.State, svc); why != "" {
		return invalid(labelspec.PreDeploy, "%s", why)
	}
	return nil
}

// circle returns the names on a path of dependencies from one service to start, or nil.
func (d Draft) circle(start, from *object.Service, seen map[string]bool) []string {
	if from.Order == nil || seen[from.Spec.Name] {
		return nil
	}
	seen[from.Spec.Name] = true
	find := func(name string) *object.Service {
		if name == start.Spec.Name {
			return start
		}
		return d.named(name)
	}
	for _, name := range from.Order.After {
		switch next := resolve(from, name, find); next {
		case nil:
		case start:
			return []string{from.Spec.Name, start.Spec.Name}
		default:
			if rest := d.circle(start, next, seen); rest != nil {
				return slices.Insert(rest, 0, from.Spec.Name)
			}
		}
	}
	return nil
}

// named returns the service of a name, or nil.
func (d Draft) named(name string) *object.Service {
	if drafted, ok := d.Services[name]; ok {
		if drafted == nil {
			return nil
		}
		s := *drafted
		s.Order, _ = parse(&s.Spec) // its own check reports an error
		return &s
	}
	for s := range d.State.Services.By(store.ByName, name) {
		if s.Spec.Name == name && !s.PendingDelete {
			return s
		}
	}
	return nil
}

// resolve returns the service that a name in the label of svc means, or nil.
func resolve(svc *object.Service, name string, find func(string) *object.Service) *object.Service {
	if stack := svc.Spec.Labels[stackLabel]; stack != "" {
		if own := find(stack + "_" + name); own != nil {
			return own
		}
	}
	return find(name)
}

// volumeObstacle returns why a service's pre-deploy task cannot have its volumes, or "".
func volumeObstacle(snap *store.Snapshot, svc *object.Service) string {
	c := svc.Spec.TaskTemplate.ContainerSpec
	if len(svc.Order.Command) == 0 || c == nil {
		return ""
	}
	const instead = "run the command in the service's entrypoint instead"
	for _, m := range c.Mounts {
		if volumes.BySlot(&m) {
			return fmt.Sprintf("each slot has its own volume %s, and the command runs only once: %s", m.Source, instead)
		}
	}
	for _, u := range volumes.UsesIn(snap, svc, 1) {
		isOwn := u.Volume != nil && u.Volume.Labels[labelspec.Anonymous] != "" // the command gets another anonymous volume
		if !u.Mount.ReadOnly && !isOwn && !shared(svc, u) {
			return fmt.Sprintf("volume %s allows one writer, and the command would write to it at the same time as the running task: %s, or give the service the label %s if the programs can share their files",
				u.Name, instead, labelspec.AddShared(svc.Spec.Labels, u.Name))
		}
	}
	return ""
}

// shared prefers what the service's spec says, which a deploy writes into the volume's record.
func shared(svc *object.Service, u volumes.Use) bool {
	if partners, _ := volumes.PartnersOf(svc, u.Name); slices.Contains(partners, svc.Spec.Name) || labelspec.DataShared(svc.Spec.Labels)(u.Name) {
		return true
	}
	if volumes.OfDriver(u.Mount) {
		if is, err := strconv.ParseBool(u.Mount.VolumeOptions.DriverConfig.Options["shared"]); err == nil {
			return is
		}
	}
	return u.Volume != nil && volumes.OptionsOf(u.Volume).Shared
}
