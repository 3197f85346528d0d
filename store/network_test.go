package store

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

var someNetworks = []string{"a", "ab", "ingress"}

// changeAnyTask creates, changes or deletes one of a few tasks.
func changeAnyTask(tx *Tx, r *rand.Rand) {
	i := r.IntN(9)
	task := &object.Task{ID: []string{"a", "ab", "abcd", "abcde", "abcdf", "abce", "b", "task1", "task2"}[i], ServiceID: fmt.Sprint(i % 4), DesiredState: swarm.TaskStateRunning}
	task.Status.State = []swarm.TaskState{swarm.TaskStateNew, swarm.TaskStateRunning, swarm.TaskStateFailed}[r.IntN(3)]
	for _, n := range r.Perm(3)[:r.IntN(3)] {
		task.Networks = append(task.Networks, object.TaskNetwork{ID: someNetworks[n]})
	}
	if id := someContainers[r.IntN(len(someContainers))]; id != "" {
		task.Status.ContainerStatus = &swarm.ContainerStatus{ContainerID: id}
	}
	switch old, ok := tx.Base().Tasks.Get(task.ID); {
	case !ok:
		tx.Create(task)
	case r.IntN(3) == 0:
		tx.Delete(old)
	default:
		task.Version = old.Version
		tx.Update(task)
	}
}

// changingTasks returns the snapshots after many changes, and each once more after a restore.
func changingTasks(t *testing.T) (snapshots []*Snapshot) {
	t.Helper()
	r, s := rand.New(rand.NewPCG(1, 1)), New()
	for i := range uint64(300) {
		tx := Begin(s.Snapshot())
		changeAnyTask(tx, r)
		command, err := tx.Encode(time.Now())
		saved, restored := new(bytes.Buffer), New()
		if err = errors.Join(err, s.Apply(i+1, command), s.Snapshot().Save(saved), restored.Restore(saved)); err != nil {
			t.Fatal(err)
		}
		snapshots = append(snapshots, s.Snapshot(), restored.Snapshot())
	}
	return snapshots
}

func TestTasksOn_FindsAllAndLooksAtNoOtherService(t *testing.T) {
	for _, snap := range changingTasks(t) {
		used := map[[2]string]bool{}
		for _, network := range someNetworks {
			var want []*object.Task
			for task := range snap.Tasks.Ordered(ByService) {
				if task.OnNetwork(network) {
					want, used[[2]string{network, task.ServiceID}] = append(want, task), true
				}
			}
			if got := slices.Collect(snap.TasksOn(network)); !slices.Equal(got, want) {
				t.Fatalf("index %d, network %s: got %v, want %v", snap.Index, network, got, want)
			}
		}
		if talliesOf(snap).attached.Len() != len(used) {
			t.Fatalf("index %d: looks at %v, want %v", snap.Index, talliesOf(snap).attached.Items(), used)
		}
	}
}
