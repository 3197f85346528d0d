package loop

import (
	"iter"
	"maps"
	"slices"

	"skep/store"
	"skep/store/object"
)

// Slots are some slots of a service. nil stands for all of them.
type Slots map[store.SlotKey]bool

// Tasks returns the tasks in the slots, ordered by slot.
func (s Slots) Tasks(snap *store.Snapshot, service string) iter.Seq[*object.Task] {
	if s == nil {
		return snap.Tasks.By(store.ByService, service)
	}
	return snap.TasksIn(service, slices.SortedFunc(maps.Keys(s), store.SlotKey.Compare)...)
}

// Agenda has the slots that a loop has to decide on, by the ID of their service.
type Agenda map[string]Slots

// Add adds a slot.
func (a Agenda) Add(service string, k store.SlotKey) {
	if slots, ok := a[service]; !ok {
		a[service] = Slots{k: true}
	} else if slots != nil {
		slots[k] = true
	}
}

// AddTasks adds the slots of those tasks that are not nil.
func (a Agenda) AddTasks(tasks ...*object.Task) {
	for _, t := range tasks {
		if t != nil {
			a.Add(t.ServiceID, store.SlotOf(t))
		}
	}
}

// AddServices adds all slots of the changed services.
func (a Agenda) AddServices(ch store.Changes) {
	for _, k := range ch.Keys {
		if k.Kind == object.KindService {
			a[k.ID] = nil
		}
	}
	if !ch.All {
		return
	}
	for s := range ch.Snapshot.Services.All() {
		a[s.ID] = nil
	}
	// Tasks and revisions of deleted services are still to be cleaned up.
	for id := range ch.Snapshot.Tasks.Groups(store.ByService) {
		a[id] = nil
	}
	for id := range ch.Snapshot.Revisions.Groups(store.ByService) {
		a[id] = nil
	}
}

// Services returns the IDs of the services.
func (a Agenda) Services() []string { return slices.Collect(maps.Keys(a)) }

// Take removes the slots of a service and returns them.
func (a Agenda) Take(service string) Slots {
	slots, ok := a[service]
	if !ok {
		return Slots{}
	}
	delete(a, service)
	return slots
}
