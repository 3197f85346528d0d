package dispatcher_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

// Tasks of three services, which share secrets, come and go. The sets add up to what they need.
func TestServe_SetsAddUpToWhatTheNodeNeeds(t *testing.T) {
	run(t, func(t *testing.T, w *world) {
		t.Helper()
		w.store.Write(t, func(tx *store.Tx) {
			for i := range 3 {
				id, next := fmt.Sprint(i), fmt.Sprint((i+1)%3)
				tx.Create(&object.Secret{Secret: swarm.Secret{ID: id, Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Name: id}}}})
				tx.Create(&object.Revision{ServiceID: id, SpecVersion: swarm.Version{Index: 1}, Spec: swarm.TaskSpec{
					ContainerSpec: &swarm.ContainerSpec{Secrets: []*swarm.SecretReference{{SecretID: id}, {SecretID: id}, {SecretID: next}}},
				}})
			}
		})
		a, _ := w.dial()
		random := rand.New(rand.NewPCG(1, 2))
		has := map[string]bool{} // the keys of the objects that the node holds
		type write struct{ tasks, changed int }
		for step := range 500 {
			each := write{tasks: 6, changed: 1 + random.IntN(3)}
			if step > 495 { // many changes in one set
				each = write{tasks: 2000, changed: 2000}
			}
			for range 1 + random.IntN(3) {
				w.store.Write(t, func(tx *store.Tx) {
					for _, i := range random.Perm(each.tasks)[:each.changed] {
						advance(tx, i)
					}
				})
			}
			for word := range strings.FieldsSeq(strings.ReplaceAll(a.assignments(), ";", "")) {
				switch word[0] {
				case '+':
					has[word[1:]] = true
				case '-':
					delete(has, word[1:])
				}
			}
			if want := needed(w.store.Snapshot()); !maps.Equal(has, want) {
				t.Fatalf("step %d: the node has %v, want %v", step, has, want)
			}
		}
	})
}

// advance creates a task, assigns it to n1, ends it or deletes it.
func advance(tx *store.Tx, i int) {
	t, ok := tx.Base().Tasks.Get(fmt.Sprint("t", i))
	if !ok {
		tx.Create(&object.Task{ID: fmt.Sprint("t", i), ServiceID: fmt.Sprint(i % 3), SpecVersion: swarm.Version{Index: 1}, DesiredState: swarm.TaskStateRunning})
		return
	}
	t = t.Clone().(*object.Task)
	switch {
	case t.NodeID == "":
		t.NodeID = "n1"
		t.Status.State = swarm.TaskStateAssigned
	case object.Ended(t.Status.State):
		tx.Delete(t)
		return
	case i%2 == 0 && !object.Ended(t.DesiredState):
		t.DesiredState = swarm.TaskStateShutdown
	default:
		t.Status.State = swarm.TaskStateFailed
	}
	tx.Update(t)
}

// needed returns the keys of the objects that n1 must hold.
func needed(s *store.Snapshot) map[string]bool {
	keys := map[string]bool{}
	for t := range s.Tasks.By(store.ByNode, "n1") {
		rev := s.Revision(t.ServiceID, t.SpecVersion)
		keys[t.ID] = true
		keys[rev.Key()] = true
		for _, ref := range rev.Spec.ContainerSpec.Secrets {
			if !object.Ended(t.DesiredState) && !object.Ended(t.Status.State) {
				keys[ref.SecretID] = true
			}
		}
	}
	return keys
}
