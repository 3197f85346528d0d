package volumes

import (
	"regexp"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/errkind"
	"skep/store/labelspec"
	"skep/store/object"
)

// Claim is a mount of a named volume by one slot of a service, whether the name has a record or not.
type Claim struct {
	Service *object.Service
	Slot    int
	Name    string
	Mount   *mount.Mount
}

// Claims are the claims of services, by the volume's name.
type Claims map[string][]Claim

// ClaimsOf returns the claims of those services that are not being removed. A run has none: it
// writes only on a user's word, and must not change who shares a volume.
func ClaimsOf(s *store.Snapshot, services []*object.Service) Claims {
	all := Claims{}
	for _, svc := range services {
		if svc.PendingDelete || labelspec.IsRun(svc.Spec.Annotations) {
			continue
		}
		for _, c := range claimsIn(svc, Slots(s, svc)) {
			all[c.Name] = append(all[c.Name], c)
		}
		for _, m := range AnonymousMounts(s, svc.Spec.Name, &svc.Spec.TaskTemplate) {
			all[m.Source] = append(all[m.Source], Claim{Service: svc, Slot: 1, Name: m.Source, Mount: &m})
		}
	}
	return all
}

func claimsIn(svc *object.Service, slots []int) (out []Claim) {
	mounts := mountsOf(svc)
	for _, slot := range slots {
		scope := ScopeOf(svc, slot, "")
		for i := range mounts {
			if m := &mounts[i]; m.Type == mount.TypeVolume && m.Source != "" {
				if name, err := scope.ExpandFields(m.Source); err == nil {
					out = append(out, Claim{Service: svc, Slot: slot, Name: name, Mount: m})
				}
			}
		}
	}
	return out
}

func mountsOf(svc *object.Service) []mount.Mount {
	if svc == nil || svc.Spec.TaskTemplate.ContainerSpec == nil {
		return nil
	}
	return svc.Spec.TaskTemplate.ContainerSpec.Mounts
}

// ScopeOf returns the scope in which the templates of a slot are expanded. The fields that vary between
// the slot's tasks, such as the node, get the value filler.
func ScopeOf(svc *object.Service, slot int, filler string) object.Scope {
	t := &object.Task{ID: filler, ServiceID: svc.ID, Slot: slot}
	node := object.NodeInfo{ID: filler, Hostname: filler, Platform: swarm.Platform{Architecture: filler, OS: filler}}
	return object.NewScope(t, &object.Revision{Service: svc.Spec.Annotations}, node)
}

var validName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{1,199}$`)
})

// CheckName refuses a name that a new volume cannot have.
func CheckName(name string) error {
	if !validName().MatchString(name) {
		return invalid("%q is not a valid name for a swarm volume: use 2 to 200 letters, digits and _.-, and start with a letter or digit", name)
	}
	return nil
}

// checkSource refuses a mount whose volume the managers cannot name before its task exists.
func checkSource(svc *object.Service, m *mount.Mount) error {
	if m.Source == "" {
		return invalid("the volume at %s uses the driver %s, so it must have a name", m.Target, object.VolumeDriver)
	}
	one, err := ScopeOf(svc, 1, "").ExpandFields(m.Source)
	if err != nil {
		return invalid("volume %s: %v", m.Source, err)
	}
	// If the name changes with the filler, it depends on the task or its node.
	other, _ := ScopeOf(svc, 1, "x").ExpandFields(m.Source)
	mode := svc.Spec.Mode.Replicated
	tooMany := mode != nil && mode.Replicas != nil && *mode.Replicas > MaxVolumes
	switch {
	case one != other:
		return invalid("volume %s: the name of a swarm volume may use only {{.Task.Slot}} and the fields of .Service", m.Source)
	case BySlot(m) && object.IsJob(svc.Spec.Mode):
		return invalid("volume %s: a job cannot have a volume for each slot", m.Source)
	case BySlot(m) && tooMany:
		return invalid("volume %s: a swarm has at most %d volumes", m.Source, MaxVolumes)
	}
	return nil
}

// LocalRemedy says how services that cannot share a swarm volume get a local one on each node.
const LocalRemedy = "for a volume on each node, give the volume the label " + labelspec.Local + "=true, and use another name or first remove the swarm volume"

// CheckWriters refuses the claims of one volume if they cannot be met, or let two tasks write at a time.
func CheckWriters(v *object.Volume, claims []Claim) error {
	var first *Claim
	for i, c := range claims {
		spec := &c.Service.Spec
		n := concurrent(c)
		remedy := "mount it read-only, or give the service the label " + labelspec.AddShared(spec.Labels, v.Name) + " if the programs can safely share their files"
		switch {
		case object.IsGlobal(spec.Mode):
			return invalid("volume %s is on one node, so the global service %s cannot mount it: %s", v.Name, spec.Name, LocalRemedy)
		case c.Mount.ReadOnly || n == 0:
			// No task writes through this claim.
		case OptionsOf(v).Shared:
			// Any number may write.
		case n > 1:
			return invalid("%d tasks of service %s would write to volume %s at a time: put {{.Task.Slot}} in the volume name to give each task its own, %s", n, spec.Name, v.Name, remedy)
		case first == nil:
			first = &claims[i]
		case first.Service != c.Service:
			return refuse("services %s and %s would both write to volume %s: let one %s", first.Service.Spec.Name, spec.Name, v.Name, remedy)
		case first.Slot != c.Slot && (BySlot(first.Mount) || BySlot(c.Mount)):
			// Without a slot in either name, n has counted the tasks of all slots already.
			return invalid("slots %d and %d of service %s would both write to volume %s: %s", first.Slot, c.Slot, spec.Name, v.Name, remedy)
		}
	}
	return nil
}

// concurrent returns how many tasks have a claim at a time.
func concurrent(c Claim) uint64 {
	n := uint64(1)
	mode := c.Service.Spec.Mode
	if r := mode.Replicated; r != nil && r.Replicas != nil {
		n = *r.Replicas
	}
	if j := mode.ReplicatedJob; j != nil && j.MaxConcurrent != nil {
		n = *j.MaxConcurrent
		if j.TotalCompletions != nil {
			n = min(n, *j.TotalCompletions)
		}
	}
	if BySlot(c.Mount) {
		return min(n, 1)
	}
	return n
}

// StartsFirst reports whether a service asks for the order start-first, in updates or in rollbacks.
func StartsFirst(svc *object.Service) bool {
	does := func(c *swarm.UpdateConfig) bool { return c != nil && c.Order == swarm.UpdateOrderStartFirst }
	return does(svc.Spec.UpdateConfig) || does(svc.Spec.RollbackConfig)
}

// checkTogether refuses the volumes of one task if they have different homes.
func checkTogether(s *store.Snapshot, together []*object.Volume) error {
	var first *object.Volume
	for _, v := range together {
		switch {
		case v.Home == "":
		case first == nil:
			first = v
		case first.Home != v.Home:
			return refuse("one task mounts volume %s, which is on %s, and volume %s, which is on %s: first run 'skep volume move %[3]s %[2]s'",
				first.Name, NodeName(s, first.Home), v.Name, NodeName(s, v.Home))
		}
	}
	return nil
}

// CheckCompanions refuses a volume with a home if a task mounts it with one that has another.
func CheckCompanions(s *store.Snapshot, v *object.Volume, claims []Claim) error {
	for _, c := range claims {
		for _, use := range UsesIn(s, c.Service, c.Slot) {
			o := use.Volume
			if o == nil || o.Name == v.Name {
				continue
			}
			// A lost companion is no obstacle: it gets its new home where the others are.
			if elsewhere := o.Home != "" && o.Home != v.Home; elsewhere && !Lost(s, o) {
				return refuse("service %s mounts volume %s together with volume %s, which is on %s: first run 'skep volume move %[3]s %[5]s'",
					c.Service.Spec.Name, v.Name, o.Name, NodeName(s, o.Home), NodeName(s, v.Home))
			}
		}
	}
	return nil
}

func invalid(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument, format, args...)
}
