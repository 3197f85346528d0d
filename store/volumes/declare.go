package volumes

import (
	"cmp"
	"maps"
	"slices"

	"github.com/moby/moby/api/types/mount"

	"skep/store"
	"skep/store/ident"
	"skep/store/object"
)

// StackLabel is the label that has the name of an object's stack.
const StackLabel = "com.docker.stack.namespace"

// Edit is a record before and after a user's request. Old is nil for a new volume.
type Edit struct {
	Old, New *object.Volume
	// Stack is the stack among whose secrets the option backup is looked up, too.
	Stack string
	// Inherited is set if the options are those that the service's mount had before.
	Inherited bool
}

// NewEdit returns the edit of a record that changes nothing yet.
func NewEdit(v *object.Volume) *Edit {
	return &Edit{Old: v, New: object.Copy(v), Stack: v.Labels[StackLabel]}
}

// Create returns the edit that makes a volume.
func Create(name string, labels map[string]string) (*Edit, error) {
	v := &object.Volume{ID: ident.NewID(), Name: name, Labels: maps.Clone(labels), Defaults: object.VolumeDefaults{New: true}}
	return &Edit{New: v, Stack: labels[StackLabel]}, CheckName(name)
}

// SetOptions replaces the options. A new option backup leaves Target empty, for the caller to set. The caller
// also has to call [Edit.CheckOptions].
func (e *Edit) SetOptions(options map[string]string) error {
	v := e.New
	if _, err := parseValues(options); err != nil {
		return invalid("volume %s: %v", v.Name, err)
	}
	differs := func(key string) bool { return options[key] != v.Options[key] }
	if differs("backup") {
		v.Target = ""
		v.Backup = object.BackupStatus{Asked: v.Backup.Asked, Answered: v.Backup.Asked}
	}
	if differs("schedule") || differs("zone") {
		v.Backup.Since = 0
	}
	v.Options = maps.Clone(options)
	return nil
}

// Write puts edits into tx. A record that stays the same is written, too, so that of two requests
// that were checked against the same state only one succeeds.
func Write(tx *store.Tx, edits []*Edit) {
	for _, e := range edits {
		if e.Old == nil {
			tx.Create(e.New)
		} else {
			tx.Update(e.New)
		}
	}
}

// CheckRoom refuses n more volumes if the swarm would have too many.
func CheckRoom(s *store.Snapshot, n int) error {
	if n > 0 && s.Volumes.Len()+n > MaxVolumes {
		return refuse("a swarm has at most %d volumes, and this one has %d: remove some with 'docker volume rm'", MaxVolumes, s.Volumes.Len())
	}
	return nil
}

// Concerns reports whether a service may mount a swarm volume.
func Concerns(s *store.Snapshot, svc *object.Service) bool {
	return slices.ContainsFunc(mountsOf(svc), func(m mount.Mount) bool {
		// A mount with any driver means the swarm's volume, if its name has a record.
		mayNameRecord := m.Type == mount.TypeVolume && s.Volumes.Len() > 0
		return OfDriver(&m) || mayNameRecord
	})
}

// declaration works out what a service's new spec means for the records.
type declaration struct {
	snap     *store.Snapshot
	old, svc *object.Service
	// before are the claims of old, and others those of the other services.
	before, others Claims
	// planned is the argument of [Declare].
	planned map[string]*object.Volume
	// edits has one for each swarm volume that svc mounts, by its name. order has the same ones.
	edits map[string]*Edit
	order []*Edit
}

// Declare returns an edit for each swarm volume that svc mounts, or refuses the service.
// old is the service before, or nil. others are all other services. planned has records by their names, as the earlier
// steps of a stack's plan would leave them. It is nil outside of a plan.
func Declare(s *store.Snapshot, old, svc *object.Service, others []*object.Service, planned map[string]*object.Volume) ([]*Edit, error) {
	for _, m := range mountsOf(svc) {
		if OfDriver(&m) {
			if err := checkSource(svc, &m); err != nil {
				return nil, err
			}
		}
	}
	d := declaration{snap: s, old: old, svc: svc, others: ClaimsOf(s, others), planned: planned, edits: map[string]*Edit{}}
	if old != nil {
		d.before = ClaimsOf(s, []*object.Service{old})
	}
	own := claimsIn(svc, Slots(s, svc))
	for _, c := range slices.Concat(own, d.resting()) {
		if err := d.add(c); err != nil {
			return nil, err
		}
	}
	return d.order, d.check(own)
}

// resting returns the claims of all slots that have a volume, for the mounts whose options change.
// So a slot that is scaled away has the present options when it returns.
func (d *declaration) resting() []Claim {
	changes := func(m mount.Mount) bool { return OfDriver(&m) && BySlot(&m) && !d.inherits(&m) }
	if d.snap.Volumes.Len() == 0 || !slices.ContainsFunc(mountsOf(d.svc), changes) {
		return nil
	}
	slots := make([]int, MaxVolumes)
	for i := range slots {
		slots[i] = i + 1
	}
	return slices.DeleteFunc(claimsIn(d.svc, slots), func(c Claim) bool {
		v := Named(d.snap, c.Name)
		exists := v != nil && !v.Removing
		return !changes(*c.Mount) || !exists
	})
}

func optionsIn(m *mount.Mount) map[string]string {
	if m == nil || m.VolumeOptions == nil || m.VolumeOptions.DriverConfig == nil {
		return nil
	}
	return m.VolumeOptions.DriverConfig.Options
}

// inherits reports whether the new spec gives m's source the same options as the old one.
func (d *declaration) inherits(m *mount.Mount) bool {
	return maps.Equal(sourceOptions(d.old, m), sourceOptions(d.svc, m))
}

// sourceOptions returns the options that a service's mounts of m's source have. svc may be nil.
func sourceOptions(svc *object.Service, m *mount.Mount) map[string]string {
	for _, other := range mountsOf(svc) {
		sameVolume := OfDriver(&other) && other.Source == m.Source
		if sameVolume && len(optionsIn(&other)) > 0 {
			return optionsIn(&other)
		}
	}
	return nil
}

// add makes the edit for the volume of a claim, which creates the record if there is none.
func (d *declaration) add(c Claim) (err error) {
	e := d.edits[c.Name]
	if e == nil {
		switch v := cmp.Or(d.planned[c.Name], Named(d.snap, c.Name)); {
		case v != nil && v.Removing:
			return refuse("volume %s is being removed: wait until it is gone, or choose another name", v.Name)
		case v != nil:
			e = NewEdit(v)
		case !OfDriver(c.Mount):
			return nil // it is a local volume
		default:
			if e, err = Create(c.Name, c.Mount.VolumeOptions.Labels); err != nil {
				return err
			}
		}
		d.edits[c.Name] = e
		d.order = append(d.order, e)
	}
	// Options that the mount had before are not set again, so scaling does not undo skep volume update.
	unchanged := e.Old != nil && d.inherits(c.Mount)
	if !OfDriver(c.Mount) || unchanged {
		return nil
	}
	return d.setOptions(e, c)
}

// setOptions changes the options of a record as those of a mount change, and refuses them if another service gives different
// ones. Services are updated one after the other, so it does allow a service that still has this one's
// former options, or is in the same stack.
func (d *declaration) setOptions(e *Edit, c Claim) error {
	former, given := sourceOptions(d.old, c.Mount), sourceOptions(d.svc, c.Mount)
	stack := d.svc.Spec.Labels[StackLabel]
	for _, o := range d.others[c.Name] {
		theirs := optionsIn(o.Mount)
		hasOptions := OfDriver(o.Mount) && len(theirs) > 0
		sameStack := stack != "" && stack == o.Service.Spec.Labels[StackLabel]
		joinsExisting := e.Old != nil && len(former) == 0
		hasSameOptions := hasOptions && maps.Equal(theirs, given)
		switch {
		case joinsExisting && hasSameOptions:
			return nil // the service joins the other one, which has brought these options before
		case !hasOptions || maps.Equal(theirs, given):
			// They agree.
		case len(given) == 0:
			return nil // a mount without options leaves those of the other service alone
		case !maps.Equal(theirs, former) && !sameStack:
			return refuse("service %s mounts volume %s with different options: specify the same options in both services, or none in this one", o.Service.Spec.Name, c.Name)
		}
	}
	if stack != "" {
		e.Stack = stack
	}
	e.Inherited = d.inherits(c.Mount)
	if e.Old == nil {
		former = nil // the volume of a new slot has none of them yet
		e.New.Defaults.PerSlot = BySlot(c.Mount) && !isSingleAnonymous(d.svc, c.Name)
	}
	return e.SetOptions(merged(e.New.Options, former, given))
}

// check refuses a service if its claims would give a volume two writers, or a task two homes, or the swarm
// too many volumes.
func (d *declaration) check(own []Claim) error {
	mine := Claims{}
	bySlot := map[int][]*object.Volume{}
	// joins has the slots that get a volume which they did not have. Only those are refused for volumes
	// on different nodes: the others must stay free to be changed.
	joins := map[int]bool{}
	for _, c := range own {
		if e := d.edits[c.Name]; e != nil {
			mine[c.Name] = append(mine[c.Name], c)
			bySlot[c.Slot] = append(bySlot[c.Slot], e.New)
			hadIt := slices.ContainsFunc(d.before[c.Name], func(b Claim) bool { return b.Slot == c.Slot })
			joins[c.Slot] = joins[c.Slot] || !hadIt
		}
	}
	created := 0
	for _, e := range d.order {
		if e.Old == nil {
			created++
		}
		if err := d.checkVolume(e, mine[e.New.Name]); err != nil {
			return err
		}
	}
	for _, slot := range slices.Sorted(maps.Keys(bySlot)) {
		if err := checkTogether(d.snap, bySlot[slot]); err != nil && joins[slot] {
			return err
		}
	}
	return CheckRoom(d.snap, created)
}

func (d *declaration) checkVolume(e *Edit, mine []Claim) error {
	name := e.New.Name
	var given map[string]string
	for _, c := range mine {
		options := optionsIn(c.Mount)
		switch {
		case len(options) == 0:
			continue
		case !OfDriver(c.Mount):
			return refuse("volume %s is a swarm volume, so a mount that sets its options must use the driver %s", name, object.VolumeDriver)
		case given != nil && !maps.Equal(given, options):
			return invalid("two mounts of volume %s have different options", name)
		}
		given = options
	}
	for _, c := range mine {
		if err := d.share(e, c); err != nil {
			return err
		}
	}
	return CheckWriters(e.New, slices.Concat(d.others[name], mine))
}
