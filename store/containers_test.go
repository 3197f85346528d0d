package store

import (
	"slices"
	"strings"
	"testing"

	"skep/store/object"
)

var someContainers = []string{"", "0123", "0123456789ab", "0123456789abc", "0123456789abd0", "ffffffffffffff"}

func TestTasksOfContainer_FindsAllAndKeepsNoOthers(t *testing.T) {
	for _, snap := range changingTasks(t) {
		for _, prefix := range append(someContainers, "0123456789abd", "eeeeeeeeeeee") {
			var want []*object.Task
			for task := range snap.Tasks.All() {
				if c := task.Status.ContainerStatus; c != nil && len(prefix) >= 12 && strings.HasPrefix(c.ContainerID, prefix) {
					want = append(want, task)
				}
			}
			if got := slices.Collect(snap.TasksOfContainer(prefix)); !slices.Equal(got, want) {
				t.Fatalf("index %d, prefix %q: got %v, want %v", snap.Index, prefix, got, want)
			}
		}
		keys := map[containerKey]bool{}
		for task := range snap.Tasks.All() {
			if k, ok := containerKeyOf(task); ok {
				keys[k] = true
			}
		}
		if talliesOf(snap).containers.Len() != len(keys) {
			t.Fatalf("index %d: has the keys %v, want %v", snap.Index, talliesOf(snap).containers.Keys(), keys)
		}
	}
}
