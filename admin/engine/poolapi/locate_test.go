package poolapi

import (
	"testing"

	"skep/store/object"
)

func TestFindContainer_TakesIDThenNameThenPrefix(t *testing.T) {
	h := Host{Node: &object.Node{}}
	for _, names := range [][2]string{{"db01", "one"}, {"ab02", "db01"}, {"ab03", "db"}} {
		var c ContainerInfo
		c.ID, c.Name = names[0], names[1]
		h.Value.Containers = append(h.Value.Containers, c)
	}
	for ref, want := range map[string]string{"db01": "db01", "db": "ab03", "db0": "db01", "ab": "", "none": ""} {
		if c, err := findContainer([]Host{h}, ref); c.ID != want || (err == nil) != (want != "") {
			t.Errorf("%s: got %q, %v, want %q", ref, c.ID, err, want)
		}
	}
}
