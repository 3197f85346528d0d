package api_test

import (
	"fmt"
	"slices"
	"testing"

	"skep/admin/api"
)

func TestMergePorts_KeepsApartWhatDiffers(t *testing.T) {
	on := func(node string, port uint16, reach api.Reach) api.Port {
		return api.Port{Port: port, Protocol: "tcp", Reach: reach, Nodes: []string{node}}
	}
	var got []string
	for _, p := range api.MergePorts([]api.Port{
		on("a", 81, api.ReachAnyone), on("a", 80, api.ReachAnyone), on("a", 82, api.ReachAnyone),
		on("b", 80, api.ReachAnyone), on("b", 81, api.ReachAnyone), on("b", 82, api.ReachSome),
	}) {
		got = append(got, fmt.Sprintf("%s %s %s", p.Name(), p.Reach, p.Nodes))
	}
	if want := []string{"80-81/tcp anyone [a b]", "82/tcp anyone [a]", "82/tcp some [b]"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
