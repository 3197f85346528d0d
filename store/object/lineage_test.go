package object_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"skep/store/object"
)

func TestOrder(t *testing.T) {
	task := func(id, replaces string, made int64) *object.Task {
		t := &object.Task{ID: id, Replaces: replaces}
		t.CreatedAt = time.Unix(made, 0)
		return t
	}
	for name, tasks := range map[string][]*object.Task{
		"by time":                 {task("c", "", 3), task("a", "", 1), task("b", "gone", 2)},
		"at one time":             {task("c", "b", 1), task("b", "a", 1), task("a", "", 1)},
		"the clock was set back":  {task("c", "b", 2), task("b", "a", 1), task("a", "", 900)},
		"and had been set before": {task("c", "b", 2), task("b", "gone", 900), task("a", "", 1)},
	} {
		slices.SortFunc(tasks, object.OrderOfLineage(tasks))
		var got strings.Builder
		for _, t := range tasks {
			got.WriteString(t.ID)
		}
		if got.String() != "abc" {
			t.Errorf("%s: got %s", name, &got)
		}
	}
}
