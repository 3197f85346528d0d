package pool

import (
	"testing"

	"skep/store/object"
)

func TestFindContainer_TakesIDThenNameThenPrefix(t *testing.T) {
	h := host{node: &object.Node{}}
	for _, names := range [][2]string{{"db01", "one"}, {"ab02", "db01"}, {"ab03", "db"}} {
		var c containerInfo
		c.ID, c.Name = names[0], names[1]
		h.value.Containers = append(h.value.Containers, c)
	}
	for ref, want := range map[string]string{"db01": "db01", "db": "ab03", "db0": "db01", "ab": "", "none": ""} {
		if c, err := findContainer([]host{h}, ref); c.ID != want || (err == nil) != (want != "") {
			t.Errorf("%s: got %q, %v, want %q", ref, c.ID, err, want)
		}
	}
}
