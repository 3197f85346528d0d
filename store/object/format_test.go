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
		New string `format:"3"`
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
		"a task":           {&object.Task{ID: "1"}, 2},
		"a new swarm":      {&object.Cluster{ID: "1"}, 2},
		"a raised swarm":   {&object.Cluster{ID: "1", Format: 3}, 3},
		"only old fields":  {outer{Pointer: &inner{Old: "x"}, List: []inner{{}}, Map: map[string]*inner{"a": nil}}, 2},
		"behind a pointer": {&outer{Pointer: &inner{New: "x"}}, 3},
		"in a list":        {outer{List: []inner{{}, {New: "x"}}}, 3},
		"in a map":         {outer{Map: map[string]*inner{"a": {New: "x"}}}, 3},
	} {
		if got := object.Needs(c.value); got != c.want {
			t.Errorf("%s: needs %d, want %d", name, got, c.want)
		}
	}
}

func TestFormatOf_NodeThatReportsNoneHasTheBase(t *testing.T) {
	own := map[string]string{"zone": "a", labelspec.Format: "99"}
	for want, labels := range map[object.Format]map[string]string{
		object.BaseFormat:    {"zone": "a"},
		object.CurrentFormat: object.WithFormat(own),
		99:                   own,
	} {
		if got := object.FormatOf(&swarm.NodeDescription{Engine: swarm.EngineDescription{Labels: labels}}); got != want {
			t.Errorf("%v: level %d, want %d", labels, got, want)
		}
	}
}

func TestLower_EmptiesOnlyTheFieldsAboveTheLevel(t *testing.T) {
	c := &object.Cluster{ID: "1", Format: 3}
	if object.Lower(c, 3); c.Format != 3 {
		t.Errorf("at its own level the field is %d", c.Format)
	}
	if object.Lower(c, 2); c.ID != "1" || object.Needs(c) != 2 {
		t.Errorf("below its level: %+v", c)
	}
}
