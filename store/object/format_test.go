package object_test

import (
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
	"skep/store/object"
)

func TestNeeds_IsTheLevelOfTheNewestFieldThatIsSet(t *testing.T) {
	type inner struct {
		Old string
		New string `format:"7"`
	}
	type outer struct {
		Pointer *inner
		List    []inner
		Map     map[string]*inner
	}
	for name, c := range map[string]struct {
		value any
		want  object.Format
	}{
		"a task":           {&object.Task{ID: "1"}, 6},
		"only old fields":  {outer{Pointer: &inner{Old: "x"}, List: []inner{{}}, Map: map[string]*inner{"a": nil}}, 6},
		"behind a pointer": {&outer{Pointer: &inner{New: "x"}}, 7},
		"in a list":        {outer{List: []inner{{}, {New: "x"}}}, 7},
		"in a map":         {outer{Map: map[string]*inner{"a": {New: "x"}}}, 7},
	} {
		if got := object.Needs(c.value); got != c.want {
			t.Errorf("%s: needs %d, want %d", name, got, c.want)
		}
	}
}

func TestFormatOf_NodeThatReportsNoneHasTheBase(t *testing.T) {
	own := map[string]string{"zone": "a", labelspec.Format: "99"}
	for want, labels := range map[object.Format]map[string]string{
		object.BaseFormat: {"zone": "a"},
		99:                own,
	} {
		if got := object.FormatOf(&swarm.NodeDescription{Engine: swarm.EngineDescription{Labels: labels}}); got != want {
			t.Errorf("%v: level %d, want %d", labels, got, want)
		}
	}
}

func TestLower_EmptiesOnlyTheFieldsAboveTheLevel(t *testing.T) {
	type later struct {
		object.Task
		New string `format:"7"`
	}
	o := &later{Task: object.Task{ID: "1"}, New: "x"}
	if object.Lower(o, 7); o.New != "x" {
		t.Errorf("at its own level the field is %q", o.New)
	}
	if object.Lower(o, 6); o.ID != "1" || object.Needs(o) != 6 {
		t.Errorf("below its level: %+v", o)
	}
}
