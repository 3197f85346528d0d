package volumes

import (
	"slices"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// User is a slot of a service that mounts a volume. Slot is 0 if all slots do.
type User struct {
	Service  *object.Service
	Slot     int
	ReadOnly bool
}

// Usage says which services mount which volumes, in one snapshot.
type Usage struct {
	snap *store.Snapshot
	// users and companions are by a volume's ID. Companions are mounted by the same task.
	users      map[string][]User
	companions map[string][]string
	// placements has those of the users, by a service's ID.
	placements map[string]object.Placement
	// bySlot has the volumes that a slot has to itself, by a service's ID and the slot.
	bySlot map[string]map[int][]*object.Volume
}

// NewUsage reads the services of a snapshot.
func NewUsage(s *store.Snapshot) *Usage {
	u := &Usage{
		snap: s, users: map[string][]User{}, companions: map[string][]string{},
		placements: map[string]object.Placement{}, bySlot: map[string]map[int][]*object.Volume{},
	}
	if s.Volumes.Len() == 0 {
		return u
	}
	for svc := range s.Services.All() {
		if svc.PendingDelete {
			continue
		}
		for _, slot := range Slots(s, svc) {
			u.add(svc, slot)
		}
	}
	return u
}

func (u *Usage) add(svc *object.Service, slot int) {
	first := ""
	for _, use := range UsesIn(u.snap, svc, slot) {
		if use.Volume == nil {
			continue
		}
		if _, ok := u.placements[svc.ID]; !ok {
			u.placements[svc.ID] = placementIn(u.snap, svc)
			u.bySlot[svc.ID] = map[int][]*object.Volume{}
		}
		id := use.Volume.ID
		user := User{Service: svc, ReadOnly: use.Mount.ReadOnly}
		if BySlot(use.Mount) {
			user.Slot = slot
			u.bySlot[svc.ID][slot] = append(u.bySlot[svc.ID][slot], use.Volume)
		}
		if !slices.Contains(u.users[id], user) {
			u.users[id] = append(u.users[id], user)
		}
		if first == "" {
			first = id
		} else if !slices.Contains(u.companions[id], first) {
			// A link to the task's first volume is enough, because Group follows the links.
			u.companions[id] = append(u.companions[id], first)
			u.companions[first] = append(u.companions[first], id)
		}
	}
}

// placementIn returns the placement of a service. In a rehearsal it has no constraints: the one node tries the backups
// of all nodes, also of tasks that it cannot run.
func placementIn(s *store.Snapshot, svc *object.Service) object.Placement {
	p := svc.Spec.TaskTemplate.Placement
	if p != nil && s.Rehearsal() {
		p = &swarm.Placement{Platforms: p.Platforms}
	}
	return object.NewPlacement(p)
}

// BySlot reports whether a mount names another volume in each slot.
func BySlot(m *mount.Mount) bool {
	return m.Type == mount.TypeVolume && object.VariesBySlot(m.Source)
}

// Slots returns the slots of a service that can differ in their volumes: only the first, unless a
// mount is [BySlot]. Then they are those up to its replicas, and those that have a wanted task.
func Slots(s *store.Snapshot, svc *object.Service) []int {
	slots := []int{1}
	mode := svc.Spec.Mode.Replicated
	hasReplicas := mode != nil && mode.Replicas != nil
	if !hasReplicas || !slices.ContainsFunc(mountsOf(svc), func(m mount.Mount) bool { return BySlot(&m) }) {
		return slots
	}
	replicas := int(min(*mode.Replicas, MaxVolumes))
	for slot := 2; slot <= replicas; slot++ {
		slots = append(slots, slot)
	}
	for t := range s.Tasks.By(store.ByService, svc.ID) {
		if t.Slot > slots[len(slots)-1] && !object.Ended(t.DesiredState) { // tasks come in the order of their slots
			slots = append(slots, t.Slot)
		}
	}
	return slots
}

// MaxVolumes is the most volumes that a swarm has.
const MaxVolumes = 1000

// Users returns the services that mount a volume.
func (u *Usage) Users(v *object.Volume) []User { return u.users[v.ID] }

// Group returns the volumes that must have the same home as v, because tasks mount them together.
// The first is v.
func (u *Usage) Group(v *object.Volume) []*object.Volume {
	group := []*object.Volume{v}
	seen := map[string]bool{v.ID: true}
	for i := 0; i < len(group); i++ {
		for _, id := range u.companions[group[i].ID] {
			if other, ok := u.snap.Volumes.Get(id); ok && !seen[id] {
				group = append(group, other)
				seen[id] = true
			}
		}
	}
	return group
}

// Anywhere reports whether v has users, and all that write to it say that their tasks may start without its data.
func (u *Usage) Anywhere(v *object.Volume) bool {
	lists := func(user User) bool { return labelspec.DataAnywhere(user.Service.Spec.Labels)(v.Name) }
	needsIt := func(user User) bool { return !user.ReadOnly && !lists(user) }
	return slices.ContainsFunc(u.Users(v), lists) && !slices.ContainsFunc(u.Users(v), needsIt)
}

// Excludes reports whether the constraints of a service that mounts v, or its limit of replicas, rule out a node.
func (u *Usage) Excludes(v *object.Volume, n *object.Node) bool {
	return u.crowdedOut(v, n.ID) || slices.ContainsFunc(u.Users(v), func(user User) bool {
		return u.placements[user.Service.ID].Check(n) == object.UnmetConstraint
	})
}

// Unfit returns why a node cannot run the tasks of a volume, whatever its state is now. It is
// empty if the node can.
func (u *Usage) Unfit(v *object.Volume, n *object.Node) string {
	if why := FailedDisk(n); why != "" {
		return "one of its disks has failed: " + why
	}
	for _, user := range u.Users(v) {
		switch u.placements[user.Service.ID].Check(n) {
		case object.InvalidConstraint, object.UnmetConstraint:
			return "it does not satisfy the constraints of service " + user.Service.Spec.Name
		case object.WrongPlatform:
			return "it cannot run the image of service " + user.Service.Spec.Name
		case object.NoMisfit:
		}
	}
	return u.whyFull(v, n.ID)
}
