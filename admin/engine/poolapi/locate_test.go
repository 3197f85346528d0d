package poolapi

import (
	"testing"

	"skep/store/object"
)

func TestFindContainer_TakesIDThenNameThenPrefix(t *testing.T) {
	h := Host{Node: &object.Node{}}
	for _, names := range [][2]string{{"db011", "one"}, {"ab012", "db011"}, {"ab013", "db"}} {
		var c ContainerInfo
		c.ID, c.Name = names[0], names[1]
		h.Value.Containers = append(h.Value.Containers, c)
	}
	for ref, want := range map[string]string{"db011": "db011", "db": "ab013", "db01": "db011", "db0": "", "ab01": "", "none": ""} {
		if c, err := findContainer([]Host{h}, ref); c.ID != want || (err == nil) != (want != "") {
			t.Errorf("%s: got %q, %v, want %q", ref, c.ID, err, want)
		}
	}
}
